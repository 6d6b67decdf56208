import MartletCrypto
import MartletReplica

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
