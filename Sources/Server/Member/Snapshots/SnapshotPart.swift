import Glibc
import MartletCrypto
import MartletMVCC

/// The format of a snapshot's part on its way between members:
///
///     0   CRC32C of the rest, 4 bytes, little endian
///     4   records, as `LMDBExport` writes them
enum SnapshotPart {
  static let headBytes = 4

  /// Writes the checksum of a part's records into the `headBytes` in front of them.
  static func seal(_ part: UnsafeMutableRawBufferPointer) {
    let sum = Checksum.add(UnsafeRawBufferPointer(rebasing: part[headBytes...]), to: 0)
    part.storeBytes(of: sum.littleEndian, as: UInt32.self)
  }

  /// The records of a part; nil when it was corrupted in transit.
  static func records(of part: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard part.count >= headBytes else { return nil }
    let records = UnsafeRawBufferPointer(rebasing: part[headBytes...])
    let sum = UInt32(littleEndian: part.loadUnaligned(as: UInt32.self))
    return Checksum.add(records, to: 0) == sum ? records : nil
  }
}

/// Shows that all parts of a snapshot arrived, each once and in order: the SHA-256 over the length of each
/// part, as 4 bytes in little endian, and its checksum. Hashing all their bytes would take more of both
/// members' time than everything else that they do with them.
struct SnapshotDigest {
  private var sha256 = Digest(.sha256)

  mutating func add(_ part: UnsafeRawBufferPointer) {
    let head = UnsafeRawBufferPointer(rebasing: part.prefix(SnapshotPart.headBytes))
    withUnsafeBytes(of: UInt32(part.count).littleEndian) { sha256.add($0) }
    sha256.add(head)
  }

  /// The digest of all parts that were added.
  var value: [UInt8] { sha256.value }
}
