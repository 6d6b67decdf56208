import CMartletLibcrypto

/// A private key with its public key, or a public key alone.
package final class KeyPair {
  let pointer: OpaquePointer?

  private static let rsaBits: ClosedRange<Int32> = 2048...8192
  private static let curves: [String] = ["prime256v1", "secp384r1", "secp521r1"]

  /// Generates a P-256 key.
  package init() throws(InvalidContent) {
    let context = EVP_PKEY_CTX_new_id(EVP_PKEY_EC, nil)
    defer { EVP_PKEY_CTX_free(context) }
    var key: OpaquePointer?
    try Libcrypto.check(
      EVP_PKEY_keygen_init(context) == 1 && EVP_PKEY_CTX_set_group_name(context, "P-256") == 1
        && EVP_PKEY_generate(context, &key) == 1
    )
    pointer = key
  }

  package init(privateKey block: PEMBlock) throws(InvalidContent) {
    // Without a callback, libcrypto asks the terminal for the password of an encrypted key.
    pointer = Libcrypto.reading(block.text) {
      PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in -1 }, nil)
    }
    guard pointer != nil else {
      throw InvalidContent(reason: "the private key is malformed or of an unknown type")
    }
  }

  /// Rejects weak keys, and those that TLS cannot use.
  package init(publicKey block: PEMBlock) throws(InvalidContent) {
    defer { ERR_clear_error() }
    pointer = block.content.flatMap { Libcrypto.decode($0, with: d2i_PUBKEY) }?.object
    guard pointer != nil else {
      throw InvalidContent(reason: "it is malformed or of an unknown type")
    }
    guard isStrong else {
      throw InvalidContent(
        reason: "use ECDSA with P-256, P-384 or P-521, Ed25519, or RSA with 2048 to 8192 bits"
      )
    }
  }

  /// The public key that a certificate certifies.
  package init(publicKeyOf certificate: Certificate) throws(InvalidContent) {
    pointer = X509_get_pubkey(certificate.pointer)
    try Libcrypto.check(pointer != nil)
  }

  deinit {
    EVP_PKEY_free(pointer)
  }

  private var isStrong: Bool {
    switch EVP_PKEY_get_base_id(pointer) {
    case EVP_PKEY_RSA: Self.rsaBits.contains(EVP_PKEY_get_bits(pointer))
    case EVP_PKEY_EC:
      Self.curves.contains(parameter("group")) && parameter("encoding") == "named_curve"
    case EVP_PKEY_ED25519: true
    default: false
    }
  }

  private func parameter(_ name: String) -> String {
    var text = [UInt8](repeating: 0, count: 64)
    EVP_PKEY_get_utf8_string_param(pointer, name, &text, text.count, nil)
    return String(decoding: text.prefix { $0 != 0 }, as: UTF8.self)
  }

  /// In PEM.
  package var privateText: String {
    get throws(InvalidContent) {
      try Libcrypto.text { PEM_write_bio_PKCS8PrivateKey($0, pointer, nil, nil, 0, nil, nil) }
    }
  }

  /// In PEM.
  package var publicText: String {
    get throws(InvalidContent) { try Libcrypto.text { PEM_write_bio_PUBKEY($0, pointer) } }
  }
}
