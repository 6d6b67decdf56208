// NIOSSL's copy of BoringSSL, which its package does not export as a product.
import CNIOBoringSSL
import NIOSSL

/// A certificate that may become a link of a chain. Thread-safe: it is immutable, and BoringSSL locks what it caches.
final class ChainCertificate: @unchecked Sendable {
  let bytes: [UInt8]
  private let pointer: OpaquePointer

  init?(derEncoded bytes: [UInt8]) {
    defer { ERR_clear_error() }
    let pointer: OpaquePointer? = bytes.withUnsafeBufferPointer { bytes in
      var start = bytes.baseAddress
      return d2i_X509(nil, &start, bytes.count)
    }
    guard let pointer else { return nil }
    self.bytes = bytes
    self.pointer = pointer
  }

  convenience init?(_ certificate: NIOSSLCertificate) {
    guard let bytes = try? certificate.toDERBytes() else { return nil }
    self.init(derEncoded: bytes)
  }

  deinit {
    X509_free(pointer)
  }

  var fields: CertificateFields {
    get throws(CertificateRejection) {
      guard let fields = try? CertificateFields(derEncoded: bytes) else { throw .unreadable }
      return fields
    }
  }

  func names(issuer: ChainCertificate) -> Bool {
    X509_NAME_cmp(X509_get_issuer_name(pointer), X509_get_subject_name(issuer.pointer)) == 0
  }

  /// Whether the key identifiers agree too. They only explain a failure, because a renewal may change them.
  func identifies(issuer: ChainCertificate) -> Bool {
    X509_check_issued(issuer.pointer, pointer) == X509_V_OK
  }

  func isSigned(by issuer: ChainCertificate) -> Bool {
    guard let key = X509_get0_pubkey(issuer.pointer) else { return false }
    return X509_verify(pointer, key) == 1
  }

  /// Whether it may sign certificates. A trusted one may lack basic constraints, as old authorities do.
  func isAuthority(isTrusted: Bool) -> Bool {
    guard X509_get_key_usage(pointer) & UInt32(X509v3_KU_KEY_CERT_SIGN) != 0 else { return false }
    return has(EXFLAG_CA) || (isTrusted && !has(EXFLAG_BCONS))
  }

  /// How many intermediate certificates may be below it.
  var intermediatesMax: Int {
    let limit = X509_get_pathlen(pointer)
    return limit < 0 ? .max : limit
  }

  var hasInvalidExtension: Bool { has(EXFLAG_INVALID) }
  var hasUnknownCriticalExtension: Bool { has(EXFLAG_CRITICAL) }

  private func has(_ flag: Int32) -> Bool { X509_get_extension_flags(pointer) & UInt32(flag) != 0 }

  /// Why BoringSSL's own verification rejects a chain, whose last certificate is trusted; nil if it does not.
  static func libraryObjection(to chain: [ChainCertificate]) -> String? {
    let (store, stack, context) = (X509_STORE_new(), OPENSSL_sk_new_null(), X509_STORE_CTX_new())
    defer {
      X509_STORE_CTX_free(context)
      OPENSSL_sk_free(stack)
      X509_STORE_free(store)
      withExtendedLifetime(chain) {}
    }
    for link in chain.dropFirst() { OPENSSL_sk_push(stack, UnsafeMutableRawPointer(link.pointer)) }
    guard X509_STORE_add_cert(store, chain.last?.pointer) == 1,
      X509_STORE_CTX_init(context, store, chain.first?.pointer, stack) == 1
    else { return "out of memory" }
    X509_STORE_CTX_set_flags(context, UInt(X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME))
    if X509_verify_cert(context) == 1 { return nil }
    return String(cString: X509_verify_cert_error_string(Int(X509_STORE_CTX_get_error(context))))
  }
}
