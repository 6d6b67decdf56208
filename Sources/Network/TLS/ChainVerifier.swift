// NIOSSL's copy of BoringSSL, which its package does not export as a product.
import CNIOBoringSSL
import NIOCore
import NIOSSL

/// Verifies a peer's certificates by the rules of Go's TLS, and therefore of etcd. The library's
/// own verification differs: it requires key usages that Go does not, accepts forgeable signatures,
/// and exposes only the first certificate of a chain, although any of them may be revoked.
///
/// Thread-safe: the properties are immutable, and BoringSSL locks the store internally.
final class ChainVerifier: @unchecked Sendable {
  private let store: OpaquePointer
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
    guard let store = X509_STORE_new() else { fatalError("out of memory") }
    self.store = store
    self.purpose = purpose
    self.authorities = authorities
    self.revoked = revoked
    self.isRevoked = isRevoked
    self.names = names
    guard let authorities else {
      if let file = SystemAuthorities.file { X509_STORE_load_locations(store, file, nil) }
      ERR_clear_error()
      return
    }
    for authority in authorities {
      let certificate = Self.copy(authority)
      // The store has its own reference.
      X509_STORE_add_cert(store, certificate)
      X509_free(certificate)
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

  deinit {
    X509_STORE_free(store)
  }

  /// `presented` is the peer's chain, leaf first. Throws the reason for a rejection. Returns the
  /// earliest expiry in the chain, in seconds since 1970. Without `checksValidity`, the validity
  /// periods are ignored.
  @discardableResult
  func verify(
    _ presented: [NIOSSLCertificate],
    now: Int,
    checksValidity: Bool = true
  ) throws(CertificateRejection) -> Int {
    let links = try links(presented, now: now, checksValidity: checksValidity)
    for (index, link) in links.enumerated() {
      guard let fields = try? CertificateFields(link) else { throw .unreadable }
      // The signature of the trust anchor is not checked.
      if index < links.count - 1, fields.hasWeakSignature { throw .weakSignature(fields) }
      guard purpose.allows(fields) else { throw .wrongUsage(fields, purpose) }
    }
    let expiry: Int = links.map { $0.notValidAfter }.min() ?? now
    if let own = presented.first, isRevoked?(CertificateSummary(own)) == true {
      throw .revoked(own, isOwn: true, purpose)
    }
    guard let revoked else { return expiry }
    // As in etcd, the serial number of a presented certificate matches regardless of its issuer.
    for link in presented where revoked.contains(serial: link.serialNumber) {
      throw .revoked(link, isOwn: link == presented.first, purpose)
    }
    for link in links where revoked.names(link) {
      throw .revoked(link, isOwn: link == presented.first, purpose)
    }
    return expiry
  }

  /// The chain from the first certificate to an authority.
  private func links(
    _ presented: [NIOSSLCertificate],
    now: Int,
    checksValidity: Bool
  ) throws(CertificateRejection) -> [NIOSSLCertificate] {
    let certificates = presented.map(Self.copy)
    let stack = OPENSSL_sk_new_null()
    let context = X509_STORE_CTX_new()
    defer {
      X509_STORE_CTX_free(context)
      OPENSSL_sk_free(stack)
      for certificate in certificates { X509_free(certificate) }
      ERR_clear_error()
    }
    guard let leaf = certificates.first, !certificates.contains(nil) else { throw .unreadable }
    for certificate in certificates {
      OPENSSL_sk_push(stack, certificate.map { UnsafeMutableRawPointer($0) })
    }
    guard X509_STORE_CTX_init(context, store, leaf, stack) == 1 else { throw .unreadable }
    X509_STORE_CTX_set_flags(context, UInt(X509_V_FLAG_PARTIAL_CHAIN))
    if !checksValidity { X509_STORE_CTX_set_flags(context, UInt(X509_V_FLAG_NO_CHECK_TIME)) }
    guard X509_verify_cert(context) == 1 else { throw trouble(context, now: now) }
    return Self.certificates(X509_STORE_CTX_get0_chain(context))
  }

  static func copy(_ certificate: NIOSSLCertificate) -> OpaquePointer? {
    guard let bytes = try? certificate.toDERBytes() else { return nil }
    return bytes.withUnsafeBufferPointer { bytes in
      var start = bytes.baseAddress
      return d2i_X509(nil, &start, bytes.count)
    }
  }

  private static func certificates(_ stack: OpaquePointer?) -> [NIOSSLCertificate] {
    (0..<OPENSSL_sk_num(stack)).compactMap { index in
      certificate(OPENSSL_sk_value(stack, index).map { OpaquePointer($0) })
    }
  }

  private static func certificate(_ pointer: OpaquePointer?) -> NIOSSLCertificate? {
    var bytes: UnsafeMutablePointer<UInt8>?
    let count = i2d_X509(pointer, &bytes)
    guard count > 0, let bytes else { return nil }
    defer { OPENSSL_free(bytes) }
    let copy = Array(UnsafeBufferPointer(start: bytes, count: Int(count)))
    return try? NIOSSLCertificate(bytes: copy, format: .der)
  }

  private func trouble(_ context: OpaquePointer?, now: Int) -> CertificateRejection {
    let code = X509_STORE_CTX_get_error(context)
    guard let culprit = Self.certificate(X509_STORE_CTX_get_current_cert(context)),
      let fields = try? CertificateFields(culprit)
    else { return .unreadable }
    switch code {
    case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID:
      return .outOfDate(culprit, now: now) ?? .unreadable
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
      X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
      return .unknownAuthority(fields, names)
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: return .namesake(fields)
    default:
      let text = String(cString: X509_verify_cert_error_string(Int(code)))
      return .other(fields, text)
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
