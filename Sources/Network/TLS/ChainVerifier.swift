// NIOSSL's copy of BoringSSL, which its package does not export as a product.
import CNIOBoringSSL
import NIOCore
import NIOSSL
import Synchronization

/// Verifies a peer's certificates by the rules of Go's TLS, and therefore of etcd. The library's
/// own verification differs: it requires key usages that Go does not, accepts forgeable signatures,
/// and exposes only the first certificate of a chain, although any of them may be revoked.
final class ChainVerifier: Sendable {
  /// Nil until `loadAuthorities` is called.
  private let anchors = Mutex<[ChainCertificate]?>(nil)
  let authorities: [NIOSSLCertificate]?
  private let purpose: CertificateRejection.Purpose
  private let revoked: RevocationList?
  private let isRevoked: (@Sendable (CertificateSummary) -> Bool)?
  let names: ClientTLSNames

  /// `purpose` is the usage that the peer's certificate must allow. Each of `authorities` is a
  /// trust anchor; nil selects the system's authorities.
  init(
    _ authorities: [NIOSSLCertificate]?,
    for purpose: CertificateRejection.Purpose,
    revoked: RevocationList? = nil,
    isRevoked: (@Sendable (CertificateSummary) -> Bool)? = nil,
    names: ClientTLSNames = ClientTLSNames()
  ) {
    self.purpose = purpose
    self.authorities = authorities
    self.revoked = revoked
    self.isRevoked = isRevoked
    self.names = names
  }

  /// Parses the authorities, which may read the system's files. Otherwise the first verification does that.
  @discardableResult
  func loadAuthorities() -> [ChainCertificate] {
    anchors.withLock { anchors in
      let loaded =
        anchors ?? authorities?.compactMap { ChainCertificate($0) } ?? SystemAuthorities.read()
      anchors = loaded
      return loaded
    }
  }

  /// A copy with the revocations of `override`, and with `roots` as its authorities unless that is nil.
  func applying(_ override: TLSOverride, roots: [NIOSSLCertificate]?) -> ChainVerifier {
    ChainVerifier(
      roots ?? authorities,
      for: purpose,
      revoked: revoked,
      isRevoked: override.isRevoked,
      names: names
    )
  }

  var revocations: RevocationList.Summary? { revoked?.summary }

  /// `presented` is the peer's chain, leaf first. Throws the reason for a rejection. Returns the
  /// earliest expiry in the chain, in seconds since 1970. Without `checksValidity`, the validity
  /// periods are ignored.
  @discardableResult
  func verify(
    _ presented: [NIOSSLCertificate],
    now: Int,
    checksValidity: Bool = true
  ) throws(CertificateRejection) -> Int {
    defer { ERR_clear_error() }
    let parsed = presented.compactMap { ChainCertificate($0) }
    guard let leaf = parsed.first, parsed.count == presented.count else { throw .unreadable }
    let search = ChainSearch(from: leaf, through: Array(parsed.dropFirst()), to: loadAuthorities())
    var rejection: CertificateRejection?
    for chain in search.chains {
      do throws(CertificateRejection) {
        let links = chain.compactMap { try? NIOSSLCertificate(bytes: $0.bytes, format: .der) }
        guard links.count == chain.count else { throw .unreadable }
        for link in links where checksValidity {
          if let trouble = CertificateRejection.outOfDate(link, now: now) { throw trouble }
        }
        try checkConstraints(of: chain)
        try checkRevocation(of: links, presented: presented)
        if let issuer = revokedIssuer(above: chain) {
          throw .revoked(issuer, isOwn: false, purpose)
        }
        return links.map { $0.notValidAfter }.min() ?? now
      } catch {
        rejection = rejection ?? error
      }
    }
    if let rejection { throw rejection }
    throw try search.rejection(names)
  }

  private func checkConstraints(of chain: [ChainCertificate]) throws(CertificateRejection) {
    var below: [CertificateFields] = []
    var needsLibrary = false
    for link in chain {
      let fields = try link.fields
      if link.hasInvalidExtension { throw .other(fields, "invalid extension") }
      if link !== chain.last {
        if fields.hasWeakSignature { throw .weakSignature(fields) }
        if link.hasUnknownCriticalExtension { throw .other(fields, "unhandled critical extension") }
        needsLibrary = needsLibrary || fields.hasPolicyConstraints
      }
      guard purpose.allows(fields) else { throw .wrongUsage(fields, purpose) }
      // A certificate that an authority has issued for its own next key does not count.
      let depth = below.dropFirst().count { $0.issuer.bytes != $0.subject.bytes }
      if depth > link.intermediatesMax { throw .other(fields, "path length constraint exceeded") }
      if let constraints = fields.nameConstraints, let leaf = below.first {
        // A server's common name may count as its host; see `AllowedNames`.
        let isUnnamed = purpose == .server && leaf.hosts == HostNames()
        let common = HostNames(hosts: isUnnamed ? [leaf.subject.commonName ?? ""] : [])
        guard (below.map(\.hosts) + [common]).allSatisfy({ constraints.allow($0) }) else {
          throw .other(
            leaf,
            "\(fields.subject.description) may not issue certificates for its names"
          )
        }
        needsLibrary = needsLibrary || below.contains(where: constraints.restrictOtherNames)
      }
      below.append(fields)
    }
    if needsLibrary, let text = ChainCertificate.libraryObjection(to: chain) {
      throw .other(below[0], text)
    }
  }

  private func checkRevocation(
    of links: [NIOSSLCertificate],
    presented: [NIOSSLCertificate]
  ) throws(CertificateRejection) {
    let own = presented[0]
    if isRevoked?(CertificateSummary(own)) == true { throw .revoked(own, isOwn: true, purpose) }
    guard let revoked else { return }
    // As in etcd, the serial number of a presented certificate matches regardless of its issuer.
    for link in presented where revoked.contains(serial: link.serialNumber) {
      throw .revoked(link, isOwn: link == own, purpose)
    }
    for link in links where revoked.names(link) {
      throw .revoked(link, isOwn: link == own, purpose)
    }
  }

  /// A revoked authority on which a chain depends, although the chain ends below it with a trusted intermediate certificate.
  private func revokedIssuer(above chain: [ChainCertificate]) -> NIOSSLCertificate? {
    guard let revoked, let top = chain.last, !top.names(issuer: top) else { return nil }
    var culprit: NIOSSLCertificate?
    for issuer in loadAuthorities() where top.names(issuer: issuer) {
      guard !chain.contains(where: { $0.bytes == issuer.bytes }), top.isSigned(by: issuer),
        let link = try? NIOSSLCertificate(bytes: issuer.bytes, format: .der)
      else { continue }
      culprit = revoked.names(link) ? link : revokedIssuer(above: chain + [issuer])
      // One certificate of the issuer that is not revoked is enough.
      if culprit == nil { break }
    }
    return culprit
  }

  static func copy(_ certificate: NIOSSLCertificate) -> OpaquePointer? {
    guard let bytes = try? certificate.toDERBytes() else { return nil }
    return bytes.withUnsafeBufferPointer { bytes in
      var start = bytes.baseAddress
      return d2i_X509(nil, &start, bytes.count)
    }
  }
}

/// The result of a `ChainVerifier` for the peer of one connection. `trouble` is nil if the chain
/// was accepted or not verified. Confined to the event loop.
final class ChainVerdict {
  private(set) var trouble: CertificateRejection?
  /// The peer's chain, if it was accepted.
  private(set) var chain: [NIOSSLCertificate]?
  /// Called with that chain.
  var onAccepted: (([NIOSSLCertificate]) -> Void)?

  /// The library's verification callback for the peer's chain. The leaf certificate must match
  /// `allowed`, and `host` unless that is nil.
  func callback(
    _ verifier: ChainVerifier,
    allowed: AllowedNames,
    host: String? = nil
  ) -> NIOSSLCustomVerificationCallback {
    { chain, promise in
      do throws(CertificateRejection) {
        try verifier.verify(chain, now: WallClock.seconds())
        guard let first = chain.first, let fields = try? CertificateFields(first) else {
          throw .unreadable
        }
        if let host, !allowed.covers(host, by: fields) {
          throw .wrongHost(fields, wanted: host, verifier.names)
        }
        try allowed.check(fields)
        self.chain = chain
        self.onAccepted.take()?(chain)
        promise.succeed(.certificateVerified)
      } catch {
        self.trouble = error
        promise.succeed(.failed)
      }
    }
  }
}
