import MartletX509
import NIOCore
import NIOSSL
import Synchronization

/// Verifies a peer's certificates. `ChainSearch` proposes chains, and libcrypto validates each. This type adds the usage
/// and the revocations, by etcd's rules.
final class ChainVerifier: Sendable {
  /// Nil until `loadAuthorities` is called.
  private let anchors = Mutex<[Certificate]?>(nil)
  let authorities: [Certificate]?
  private let purpose: CertificatePurpose
  private let revoked: RevocationList?
  private let isRevoked: (@Sendable (CertificateSummary) -> Bool)?
  let names: ClientTLSNames

  /// `purpose` is the usage that the peer's certificate must allow. Each of `authorities` is a
  /// trust anchor; nil selects the system's authorities.
  init(
    _ authorities: [Certificate]?,
    for purpose: CertificatePurpose,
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

  /// Reads the system's authorities if they apply. Otherwise the first verification does that.
  @discardableResult
  func loadAuthorities() -> [Certificate] {
    anchors.withLock { anchors in
      let loaded =
        anchors ?? authorities ?? SystemAuthorities.read()
      anchors = loaded
      return loaded
    }
  }

  /// A copy with the revocations of `override`, and with `roots` as its authorities unless that is nil.
  func applying(_ override: TLSOverride, roots: [Certificate]?) -> ChainVerifier {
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
    _ presented: [Certificate],
    now: Int,
    checksValidity: Bool = true
  ) throws(CertificateRejection) -> Int {
    guard let leaf = presented.first else { throw .unreadable }
    let search = ChainSearch(
      from: leaf,
      through: Array(presented.dropFirst()),
      to: loadAuthorities()
    )
    var rejection: CertificateRejection?
    for chain in search.candidates {
      do throws(CertificateRejection) {
        try validate(chain, now: now, checksValidity: checksValidity)
        try checkRevocation(of: chain, presented: presented)
        return chain.map { $0.notAfter }.min() ?? now
      } catch {
        // The faults of an authority that only has the issuer's name would mislead.
        if rejection == nil, chain.count == 1 || leaf.isSigned(by: chain[1]) { rejection = error }
      }
    }
    throw rejection ?? search.rejection(names)
  }

  private func validate(
    _ chain: [Certificate],
    now: Int,
    checksValidity: Bool
  ) throws(CertificateRejection) {
    do {
      try PathValidation.validate(chain, at: checksValidity ? now : nil)
    } catch {
      throw .invalid(error, now: now)
    }
    for link in chain where !purpose.allows(link) { throw .wrongUsage(link, purpose) }
    // libcrypto has compared the names with the constraints as they are written. A certificate matches more hosts: by a
    // wildcard, a trailing dot, and an IPv4 address in IPv6's form.
    let hosts: HostNames = chain[0].hosts
    let matched = AlternativeNames(
      domains: hosts.names.map(HostNames.withoutRoot),
      addresses: hosts.addresses.map(HostNames.unmapped)
    )
    guard chain.dropFirst().allSatisfy({ $0.permits(matched, isCovered: hosts.cover) }) else {
      throw .forbiddenName(chain[0])
    }
  }

  private func checkRevocation(
    of links: [Certificate],
    presented: [Certificate]
  ) throws(CertificateRejection) {
    let own = presented[0]
    if isRevoked?(CertificateSummary(own)) == true { throw .revoked(own, isOwn: true, purpose) }
    guard let revoked else { return }
    // As in etcd, the serial number of a presented certificate matches regardless of its issuer.
    for link in presented where revoked.contains(serial: link.serial) {
      throw .revoked(link, isOwn: link == own, purpose)
    }
    for link in links where revoked.names(link) {
      throw .revoked(link, isOwn: link == own, purpose)
    }
    if let issuer = revokedIssuer(above: links) { throw .revoked(issuer, isOwn: false, purpose) }
  }

  /// A revoked authority on which a chain depends, although the chain ends below it with a trusted intermediate certificate.
  private func revokedIssuer(above chain: [Certificate]) -> Certificate? {
    guard let revoked, let top = chain.last, !top.names(issuer: top) else { return nil }
    var culprit: Certificate?
    for issuer in loadAuthorities() where top.names(issuer: issuer) {
      guard !chain.contains(issuer), top.isSigned(by: issuer) else { continue }
      culprit = revoked.names(issuer) ? issuer : revokedIssuer(above: chain + [issuer])
      // One certificate of the issuer that is not revoked is enough.
      if culprit == nil { break }
    }
    return culprit
  }
}

/// The result of a `ChainVerifier` for the peer of one connection. `trouble` is nil if the chain
/// was accepted or not verified. Confined to the event loop.
final class ChainVerdict {
  private(set) var trouble: CertificateRejection?
  /// The peer's chain, if it could be read.
  private(set) var chain: [Certificate]?
  /// Called with that chain if it is accepted.
  var onAccepted: (([Certificate]) -> Void)?

  /// The library's verification callback for the peer's chain. The leaf certificate must match
  /// `allowed`, and `host` unless that is nil.
  func callback(
    _ verifier: ChainVerifier,
    allowed: AllowedNames,
    host: String? = nil
  ) -> NIOSSLCustomVerificationCallback {
    { presented, promise in
      do throws(CertificateRejection) {
        let chain = try [Certificate](presented: presented)
        self.chain = chain
        try verifier.verify(chain, now: WallClock.seconds())
        if let host, !chain[0].hosts.cover(host) {
          throw .wrongHost(chain[0], wanted: host, verifier.names)
        }
        try allowed.check(chain[0])
        self.onAccepted.take()?(chain)
        promise.succeed(.certificateVerified)
      } catch {
        self.trouble = error
        promise.succeed(.failed)
      }
    }
  }
}
