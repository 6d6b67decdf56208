// NIOSSL's copy of BoringSSL, which its package does not export as a product.
import CNIOBoringSSL

/// Encryption for the holder of a private key, by HPKE (RFC 9180) in its base mode with X25519, HKDF-SHA-256 and
/// AES-256-GCM. A sealed message is the encapsulated key, followed by the ciphertext.
package enum SealedBox {
  package static let keyBytes = 32
  private static let tagBytes = 16

  /// Nil unless `privateKey` has `keyBytes` bytes.
  package static func publicKey(of privateKey: [UInt8]) -> [UInt8]? {
    withKey(privateKey) { key in
      var (bytes, count) = ([UInt8](repeating: 0, count: keyBytes), 0)
      return EVP_HPKE_KEY_public_key(key, &bytes, &count, keyBytes) == 1 ? bytes : nil
    }
  }

  /// The result opens only with the same `label`. Nil if `publicKey` is invalid.
  package static func seal(_ message: [UInt8], for publicKey: [UInt8], label: String) -> [UInt8]? {
    withContext { context in
      let info = Array(label.utf8)
      var (encapsulated, count) = ([UInt8](repeating: 0, count: keyBytes), 0)
      let capacity = message.count + tagBytes
      var ciphertext = [UInt8](repeating: 0, count: capacity)
      guard
        EVP_HPKE_CTX_setup_sender(
          context,
          &encapsulated,
          &count,
          keyBytes,
          EVP_hpke_x25519_hkdf_sha256(),
          EVP_hpke_hkdf_sha256(),
          EVP_hpke_aes_256_gcm(),
          publicKey,
          publicKey.count,
          info,
          info.count
        ) == 1,
        EVP_HPKE_CTX_seal(context, &ciphertext, &count, capacity, message, message.count, nil, 0)
          == 1
      else { return nil }
      return encapsulated + ciphertext
    }
  }

  /// Nil if the key or the label is another one, or the message was changed.
  package static func open(_ sealed: [UInt8], with privateKey: [UInt8], label: String) -> [UInt8]? {
    guard sealed.count >= keyBytes + tagBytes else { return nil }
    let (info, ciphertext) = (Array(label.utf8), Array(sealed[keyBytes...]))
    let size = ciphertext.count
    return withKey(privateKey) { key in
      withContext { context in
        var (message, count) = ([UInt8](repeating: 0, count: size), 0)
        guard
          EVP_HPKE_CTX_setup_recipient(
            context,
            key,
            EVP_hpke_hkdf_sha256(),
            EVP_hpke_aes_256_gcm(),
            sealed,
            keyBytes,
            info,
            info.count
          ) == 1,
          EVP_HPKE_CTX_open(context, &message, &count, size, ciphertext, size, nil, 0) == 1
        else { return nil }
        return Array(message[..<count])
      }
    }
  }

  private static func withKey(
    _ bytes: [UInt8],
    _ body: (UnsafeMutablePointer<EVP_HPKE_KEY>) -> [UInt8]?
  ) -> [UInt8]? {
    guard let key = EVP_HPKE_KEY_new() else { return nil }
    defer {
      EVP_HPKE_KEY_free(key)
      ERR_clear_error()
    }
    guard EVP_HPKE_KEY_init(key, EVP_hpke_x25519_hkdf_sha256(), bytes, bytes.count) == 1 else {
      return nil
    }
    return body(key)
  }

  private static func withContext(
    _ body: (UnsafeMutablePointer<EVP_HPKE_CTX>) -> [UInt8]?
  ) -> [UInt8]? {
    guard let context = EVP_HPKE_CTX_new() else { return nil }
    defer {
      EVP_HPKE_CTX_free(context)
      ERR_clear_error()
    }
    return body(context)
  }
}
