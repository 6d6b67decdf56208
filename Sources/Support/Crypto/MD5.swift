import CMartletLibcrypto

/// MD5, only as the checksum that a protocol prescribes: it can be forged.
package enum MD5 {
  /// Returns nil if libcrypto is configured without MD5, as in FIPS mode.
  package static func of(_ bytes: [UInt8]) -> [UInt8]? {
    var digest = [UInt8](repeating: 0, count: 16)
    guard EVP_Digest(bytes, bytes.count, &digest, nil, EVP_md5(), nil) == 1 else {
      ERR_clear_error()
      return nil
    }
    return digest
  }
}
