import CMartletLibcrypto

/// A symmetric key of 256 bits. Printing it does not show the bytes.
package struct SecretKey: Sendable, CustomStringConvertible {
  package static let byteCount = 32

  package let bytes: [UInt8]

  /// Returns nil unless there are `byteCount` bytes.
  package init?(_ bytes: [UInt8]) {
    guard bytes.count == Self.byteCount else { return nil }
    self.bytes = bytes
  }

  private init(valid bytes: [UInt8]) {
    self.bytes = bytes
  }

  /// A new key from the system's random source.
  package static func random() -> SecretKey {
    SecretKey(valid: (0..<byteCount).map { _ in UInt8.random(in: 0 ... .max) })
  }

  /// An independent key for one purpose: HMAC-SHA-256 of `label`, a zero byte and `salt`.
  package func derived(for label: String, salt: [UInt8] = []) -> SecretKey {
    let message = Array(label.utf8) + [0] + salt
    var key = [UInt8](repeating: 0, count: Self.byteCount)
    let result = HMAC(EVP_sha256(), bytes, Int32(bytes.count), message, message.count, &key, nil)
    precondition(result != nil, "libcrypto does not offer HMAC-SHA-256")
    return SecretKey(valid: key)
  }

  /// Identifies the key without revealing it, and is never 0. Stored under a checksum, it tells a wrong key from damage.
  package var fingerprint: UInt64 {
    max(1, derived(for: "fingerprint").bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
  }

  package var description: String { "key \(String(fingerprint, radix: 16))" }
}
