import CMartletSupport
import MartletCrypto

/// The value of the key `f` in a store's file: the number of its format, and how its records are encrypted.
struct FileFormat: Sendable {
  static let version: UInt32 = 4
  private static let saltBytes: Int = 16
  private static let encodedBytes: Int = 4 + 8 + saltBytes + 4

  /// The key of this file's records; nil if they are not encrypted.
  let key: SecretKey?
  let encoded: [UInt8]

  /// The format of a new file.
  init(dataKey: SecretKey?) {
    let salt = Array(SecretKey.random().bytes.prefix(Self.saltBytes))
    let body: [UInt8] =
      Self.bytes(of: Self.version) + Self.bytes(of: dataKey?.fingerprint ?? 0) + salt
    key = dataKey?.derived(for: "store", salt: salt)
    encoded = body + Self.checksum(of: body)
  }

  /// Reads the key's fingerprint and the salt, whatever the number is. Throws `corrupt` or `keyRequired`.
  init(decoding bytes: [UInt8], dataKey: SecretKey?, path: String) throws(StorageError) {
    guard bytes.count == Self.encodedBytes, Self.hasChecksum(bytes) else {
      throw Self.damaged(path)
    }
    encoded = bytes
    let fingerprint = Array(bytes[4..<12])
    guard fingerprint != Self.bytes(of: UInt64(0)) else {
      key = nil
      return
    }
    guard let dataKey, fingerprint == Self.bytes(of: dataKey.fingerprint) else {
      throw .keyRequired(path: path)
    }
    key = dataKey.derived(for: "store", salt: Array(bytes[12..<12 + Self.saltBytes]))
  }

  /// The number with which the value begins in every format. It ends with a checksum, unless it has nothing else.
  static func version(in bytes: [UInt8], path: String) throws(StorageError) -> UInt32 {
    guard bytes == Self.bytes(of: UInt32(1)) || (bytes.count >= 8 && hasChecksum(bytes)) else {
      throw damaged(path)
    }
    return bytes.withUnsafeBytes { UInt32(littleEndian: $0.loadUnaligned(as: UInt32.self)) }
  }

  /// Throws `corrupt`, `formatOlder` or `formatNewer` unless the value is one of the current format.
  static func checkVersion(in bytes: [UInt8], path: String) throws(StorageError) {
    let found: UInt32 = try version(in: bytes, path: path)
    guard found <= version else { throw .formatNewer(path: path, found: found, supported: version) }
    guard found == version else { throw .formatOlder(path: path, found: found) }
  }

  private static func damaged(_ path: String) -> StorageError {
    .corrupt(path: path, reason: "the format version cannot be read")
  }

  private static func hasChecksum(_ bytes: [UInt8]) -> Bool {
    bytes.suffix(4).elementsEqual(checksum(of: Array(bytes.dropLast(4))))
  }

  private static func bytes(of number: some FixedWidthInteger) -> [UInt8] {
    withUnsafeBytes(of: number.littleEndian) { [UInt8]($0) }
  }

  private static func checksum(of body: [UInt8]) -> [UInt8] {
    bytes(of: martlet_crc32c(0, body, body.count))
  }
}
