package import MartletBase

// The names of the buckets in etcd's database. `EtcdContent` and `EtcdExport` show what the buckets
// contain.
package enum EtcdBucket {
  package static let alarm = "alarm"
  package static let auth = "auth"
  package static let authRoles = "authRoles"
  package static let authUsers = "authUsers"
  package static let cluster = "cluster"
  package static let key = "key"
  package static let lease = "lease"
  package static let members = "members"
  package static let membersRemoved = "members_removed"
  package static let meta = "meta"
}

package enum EtcdKey {
  package static let consistentIndex = "consistent_index"
  package static let term = "term"
  package static let confState = "confState"
  package static let scheduledCompaction = "scheduledCompactRev"
  package static let finishedCompaction = "finishedCompactRev"
  package static let storageVersion = "storageVersion"
  /// Martlet's own record, which etcd ignores; see also `martletRecords`.
  package static let rangeCompactions = "martletRangeCompactions"
  /// Martlet's own too: the consistent index, and the revision up to which all keys are compacted, if only ranges are compacted
  /// up to `scheduledCompaction`.
  static let wholeCompaction = "martletWholeCompaction"
  package static let authEnabled = "authEnabled"
  package static let authRevision = "authRevision"
}

/// A revision in the form of a key of etcd's database: the main revision (8 bytes, big endian), "_",
/// the sub revision (8 bytes), and for a tombstone also "t".
package struct EtcdRevision {
  package var revision: ChangeRevision
  package var isTombstone: Bool

  static let bytes = 17
  private static let separator = UInt8(ascii: "_")
  private static let tombstoneMark = UInt8(ascii: "t")

  package init(_ revision: ChangeRevision, isTombstone: Bool = false) {
    self.revision = revision
    self.isTombstone = isTombstone
  }

  /// Returns nil when the bytes are not a valid revision.
  package init?(_ key: UnsafeRawBufferPointer) {
    isTombstone = key.count == Self.bytes + 1
    guard key.count == Self.bytes || (isTombstone && key[Self.bytes] == Self.tombstoneMark),
      key[8] == Self.separator
    else { return nil }
    revision = ChangeRevision(
      main: Int64(bigEndian: key.loadUnaligned(as: Int64.self)),
      sub: Int64(bigEndian: key.loadUnaligned(fromByteOffset: 9, as: Int64.self))
    )
    guard revision.main >= 0, revision.sub >= 0 else { return nil }
  }

  /// Calls `body` with the bytes of the key.
  @inline(__always)
  package func withBytes<Result, Failure: Error>(
    _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    var bytes: (Int64, UInt64, UInt64) = (revision.main.bigEndian, 0, 0)
    let result = withUnsafeMutableBytes(of: &bytes) { bytes in
      bytes.storeBytes(of: Self.separator, toByteOffset: 8, as: UInt8.self)
      bytes.storeBytes(of: revision.sub.bigEndian, toByteOffset: 9, as: Int64.self)
      bytes.storeBytes(of: Self.tombstoneMark, toByteOffset: Self.bytes, as: UInt8.self)
      let count = isTombstone ? Self.bytes + 1 : Self.bytes
      let key = UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(bytes)[..<count])
      return Swift.Result { () throws(Failure) in try body(key) }
    }
    return try result.get()
  }

  package var key: [UInt8] { withBytes { Array($0) } }
}

/// Encodes a number as etcd does, in 8 bytes, big endian.
package func etcdBytes(_ number: UInt64) -> [UInt8] {
  withUnsafeBytes(of: number.bigEndian) { Array($0) }
}

/// Decodes such a number. Returns nil when there are not exactly 8 bytes.
package func etcdNumber(_ bytes: UnsafeRawBufferPointer) -> UInt64? {
  bytes.count == 8 ? UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self)) : nil
}
