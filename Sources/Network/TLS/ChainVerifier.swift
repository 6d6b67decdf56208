// No product of its package, but what NIOSSL itself is made of.
import CNIOBoringSSL
import NIOCore
import NIOSSL

/// Verifies the certificates that the other side shows, by the rules of Go's TLS, and so of etcd. The library's
/// own check differs in them: it refuses keys for what they need not do, takes signatures that can be
/// forged, and shows only the first link of a chain, while any of them may be revoked.
///
/// Thread-safe: the properties are immutable, and BoringSSL locks the store internally.
final class ChainVerifier: @unchecked Sendable {
  private let store: OpaquePointer
  private let purpose: CertificateRejection.Purpose
  private let revoked: RevocationList?
  let names: ClientTLSNames

  /// `purpose` is what the other side shows its certificate for. `authorities` are trusted, each by
  /// itself; nil: those that the machine trusts.
  init(
    _ authorities: [NIOSSLCertificate]?,
    for purpose: CertificateRejection.Purpose,
    revoked: RevocationList? = nil,
    names: ClientTLSNames = ClientTLSNames()
  ) {
    guard let store = X509_STORE_new() else { fatalError("out of memory") }
    self.store = store
    self.purpose = purpose
    self.revoked = revoked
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

  deinit {
    X509_STORE_free(store)
  }

  /// `presented` is what the other side has shown, its own certificate first. Throws why it is refused.
  func verify(_ presented: [NIOSSLCertificate], now: Int) throws(CertificateRejection) {
    let links = try links(presented, now: now)
    for (index, link) in links.enumerated() {
      guard let fields = try? CertificateFields(link) else { throw .unreadable }
      // Nobody looks at the signature of what is trusted itself.
      if index < links.count - 1, fields.hasWeakSignature { throw .weakSignature(fields) }
      guard purpose.allows(fields) else { throw .wrongUsage(fields, purpose) }
    }
    guard let revoked else { return }
    // As in etcd a serial number counts whoever has issued it, in what the other side itself shows.
    for link in presented where revoked.contains(serial: link.serialNumber) {
      throw .revoked(link, isOwn: link == presented.first)
    }
    for link in links where revoked.names(link) {
      throw .revoked(link, isOwn: link == presented.first)
    }
  }

  /// The chain from the first certificate to an authority.
  private func links(
    _ presented: [NIOSSLCertificate],
    now: Int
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

/// What a `ChainVerifier` said of the other side of a connection; nil when it was not asked, or content.
/// Confined to the event loop.
final class ChainVerdict {
  private(set) var trouble: CertificateRejection?

  /// What the library is to ask about the certificates that the other side shows.
  /// `allowed` says for whom the first of them must be, and `host` for which server; nil: for any.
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
        if let host, !fields.hosts.cover(host) {
          throw .wrongHost(fields, wanted: host, verifier.names)
        }
        try allowed.check(fields)
        promise.succeed(.certificateVerified)
      } catch {
        self.trouble = error
        promise.succeed(.failed)
      }
    }
  }
}
