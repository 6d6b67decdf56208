// No product of its package, but what NIOSSL itself is made of.
import CNIOBoringSSL

/// A new key, and a certificate for servers that is signed with it.
final class NewCertificate {
  private let certificate = X509_new()
  private let key = EVP_PKEY_new()

  private static let serialBits: Int32 = 159
  private static let version3 = 2
  private static let organization = "martlet"

  /// Times are in seconds since 1970.
  init(_ hosts: HostNames, notBefore: Int, notAfter: Int) throws(TLSError) {
    let curve = EC_KEY_new_by_curve_name(NID_X9_62_prime256v1)
    try Self.check(EC_KEY_generate_key(curve) == 1 && EVP_PKEY_assign_EC_KEY(key, curve) == 1)
    let serial = BN_new()
    defer { BN_free(serial) }
    try Self.check(
      X509_set_version(certificate, Self.version3) == 1
        && BN_rand(serial, Self.serialBits, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1
        && BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != nil
        && ASN1_TIME_set_posix(X509_getm_notBefore(certificate), Int64(notBefore)) != nil
        && ASN1_TIME_set_posix(X509_getm_notAfter(certificate), Int64(notAfter)) != nil
        && X509_set_pubkey(certificate, key) == 1
    )
    let name = X509_get_subject_name(certificate)
    let organization = Array(Self.organization.utf8)
    try Self.check(
      X509_NAME_add_entry_by_NID(
        name,
        NID_organizationName,
        MBSTRING_UTF8,
        organization,
        organization.count,
        -1,
        0
      ) == 1 && X509_set_issuer_name(certificate, name) == 1
    )
    try addConstraints()
    try addUsage()
    try add(hosts)
    try Self.check(X509_sign(certificate, key, EVP_sha256()) > 0)
  }

  deinit {
    X509_free(certificate)
    EVP_PKEY_free(key)
  }

  private static func check(_ isDone: Bool) throws(TLSError) {
    if isDone { return }
    let code = ERR_get_error()
    ERR_clear_error()
    let reason = ERR_reason_error_string(code).map { String(cString: $0) } ?? "out of memory"
    throw .failed("cannot generate a certificate: \(reason)")
  }

  /// It is no authority.
  private func addConstraints() throws(TLSError) {
    let constraints = BASIC_CONSTRAINTS_new()
    defer { BASIC_CONSTRAINTS_free(constraints) }
    try Self.check(X509_add1_ext_i2d(certificate, NID_basic_constraints, constraints, 1, 0) == 1)
  }

  /// For servers. There is no key usage: one without the right to sign certificates would keep clients from
  /// verifying the certificate by itself, and one with it would make an authority of it.
  private func addUsage() throws(TLSError) {
    let usage = OPENSSL_sk_new_null()
    // It holds an object that is never freed.
    defer { OPENSSL_sk_free(usage) }
    OPENSSL_sk_push(usage, UnsafeMutableRawPointer(OBJ_nid2obj(NID_server_auth)))
    let list = usage.map { UnsafeMutableRawPointer($0) }
    try Self.check(X509_add1_ext_i2d(certificate, NID_ext_key_usage, list, 0, 0) == 1)
  }

  private func add(_ hosts: HostNames) throws(TLSError) {
    let names = GENERAL_NAMES_new()
    defer { GENERAL_NAMES_free(names) }
    let all =
      hosts.names.map { (GEN_DNS, V_ASN1_IA5STRING, Array($0.utf8)) }
      + hosts.addresses.map { (GEN_IPADD, V_ASN1_OCTET_STRING, $0) }
    for (kind, type, bytes) in all {
      let text = ASN1_STRING_type_new(type)
      ASN1_STRING_set(text, bytes, bytes.count)
      let name = GENERAL_NAME_new()
      GENERAL_NAME_set0_value(name, kind, text)
      OPENSSL_sk_push(names, name)
    }
    let list = names.map { UnsafeMutableRawPointer($0) }
    try Self.check(X509_add1_ext_i2d(certificate, NID_subject_alt_name, list, 0, 0) == 1)
  }

  /// The certificate in PEM.
  var text: String {
    get throws(TLSError) { try Self.read { PEM_write_bio_X509($0, certificate) } }
  }

  /// The key in PEM.
  var keyText: String {
    get throws(TLSError) {
      try Self.read { PEM_write_bio_PKCS8PrivateKey($0, key, nil, nil, 0, nil, nil) }
    }
  }

  private static func read(
    _ write: (OpaquePointer?) -> Int32
  ) throws(TLSError) -> String {
    let output = BIO_new(BIO_s_mem())
    defer { BIO_free(output) }
    var bytes: UnsafePointer<UInt8>?
    var count = 0
    try check(write(output) == 1 && BIO_mem_contents(output, &bytes, &count) == 1)
    return String(decoding: UnsafeBufferPointer(start: bytes, count: count), as: UTF8.self)
  }
}
