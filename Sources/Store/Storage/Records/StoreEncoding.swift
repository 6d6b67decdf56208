package import MartletCrypto

/// How a store writes its records. `FORMAT.md` describes the formats.
package struct StoreEncoding: Sendable {
  /// Whether records have checksums (format 2). Releases up to 0.2.0 read only format 1. A key implies format 2.
  package var isChecked: Bool
  /// Whether a new file has format 4, whose digests show every outdated record. Releases up to 0.4.0 cannot read it.
  package var hasHashedDigests = false
  /// Whether records of format 2 are compressed where that pays.
  package var compresses: Bool
  /// The member's data key. It opens an encrypted file, and encrypts every new one.
  package var key: SecretKey?

  package init(isChecked: Bool = false, compresses: Bool = true, key: SecretKey? = nil) {
    self.isChecked = isChecked
    self.compresses = compresses
    self.key = key
  }
}
