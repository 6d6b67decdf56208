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
    SecretKey(valid: Self.hmac(of: Array(label.utf8) + [0] + salt, key: bytes))
  }

  /// HMAC-SHA-256.
  static func hmac(of message: [UInt8], key: [UInt8]) -> [UInt8] {
    var code = [UInt8](repeating: 0, count: byteCount)
    let result = HMAC(EVP_sha256(), key, Int32(key.count), message, message.count, &code, nil)
    precondition(result != nil, "libcrypto does not offer HMAC-SHA-256")
    return code
  }

  /// Identifies the key without revealing it, and is never 0. Stored under a checksum, it tells a wrong key from damage.
  package var fingerprint: UInt64 {
    max(1, derived(for: "fingerprint").bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
  }

  package var description: String { "key \(String(fingerprint, radix: 16))" }
}
