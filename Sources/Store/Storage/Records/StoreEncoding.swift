package import MartletCrypto

/// How a store writes its records.
package struct StoreEncoding: Sendable {
  /// Whether records are compressed where that pays.
  package var compresses: Bool
  /// The member's data key. It opens an encrypted file, and encrypts every new one.
  package var key: SecretKey?

  package init(compresses: Bool = true, key: SecretKey? = nil) {
    self.compresses = compresses
    self.key = key
  }
}
