package import MartletBase
package import MartletLease
import MartletMVCC
package import MartletStorage

// Leases in the store's metadata: one key for each, "lease." and the log index of its grant in 16
// hexadecimal digits. So new leases are stored at the end, and those that expire together mostly lie
// next to each other. The value is 24 or 32 bytes, little endian:
//
//     0   the lease's ID
//     8   the time to live that was granted, in seconds
//     16  the seconds left at the last checkpoint, 0 for none
//     24  the owner's `UserKey`, if it has an owner (feature level 9)
//
// A flush writes only the leases that have changed. Their keys are not stored here, since each
// key-value pair names its lease.

extension LeaseRegistry {
  package static let keyPrefix = "lease."

  /// The records of the leases that changed since the last call. Apply thread.
  func takeMetadata() -> MetadataChanges {
    var changes: MetadataChanges = []
    takeChanges { grantedAt, stored in
      changes.append((Self.metadataKey(grantedAt), stored?.encoded()))
    }
    return changes
  }

  /// The metadata key of the lease that the entry `grantedAt` granted.
  package static func metadataKey(_ grantedAt: LogIndex) -> String {
    keyPrefix + Hex.encode(grantedAt.rawValue)
  }

  /// Adds the leases that `storage` holds. To be called before the store is opened, which attaches the
  /// keys.
  ///
  /// Throws `.corrupt` for a record that cannot be read.
  package func restore(from storage: TieredStorage) throws(StorageError) {
    var damaged: String?
    try storage.forEachMetadata(prefix: Self.keyPrefix) { key, value in
      guard let stored = StoredLease(key: key.dropFirst(Self.keyPrefix.count), value),
        restore(stored)
      else {
        damaged = key
        return
      }
    }
    if let damaged { throw .corrupt(path: "", reason: "cannot decode the record \(damaged)") }
  }
}

extension StoredLease {
  private static let recordBytes = 24
  private static let ownedRecordBytes = 32

  package func encoded() -> [UInt8] {
    var writer = ByteWriter(capacity: Self.ownedRecordBytes)
    writer.append(integer: id.rawValue.littleEndian)
    writer.append(integer: grantedSeconds.littleEndian)
    writer.append(integer: remainingSeconds.littleEndian)
    if owner != .none { writer.append(integer: owner.rawValue.littleEndian) }
    return [UInt8](writer.bytes)
  }

  /// Reads a record; `key` is its key without the prefix.
  package init?(key: Substring, _ value: UnsafeRawBufferPointer) {
    let isOwned: Bool = value.count == Self.ownedRecordBytes
    guard let grantedAt = UInt64(key, radix: 16), isOwned || value.count == Self.recordBytes else {
      return nil
    }
    func number(at offset: Int) -> Int64 {
      Int64(littleEndian: value.loadUnaligned(fromByteOffset: offset, as: Int64.self))
    }
    self.init(
      id: LeaseID(number(at: 0)),
      grantedSeconds: number(at: 8),
      remainingSeconds: number(at: 16),
      grantedAt: LogIndex(grantedAt),
      owner: isOwned ? UserKey(rawValue: UInt64(bitPattern: number(at: 24))) : .none
    )
  }
}
