package import MartletBase
package import MartletMVCC

/// One lease in the table. What is marked with "Leader" is used only at the leader and means nothing
/// elsewhere.
struct LeaseRecord {
  static let none = UInt32.max

  struct Flags: OptionSet {
    let rawValue: UInt8

    /// The slot holds a lease.
    static let isGranted = Flags(rawValue: 1)
    /// The lease has changed since the last `takeChanges` and is listed in `LeaseState.changed`.
    static let isChanged = Flags(rawValue: 2)
    /// Leader: the lease was handed out to be revoked, and cannot be renewed.
    static let isExpiring = Flags(rawValue: 4)
    /// Leader: a checkpoint of the lease was handed out and is not applied yet.
    static let isBeingCheckpointed = Flags(rawValue: 8)
  }

  var stored: StoredLease
  /// Leader: when the lease expires, in nanoseconds of the leader's clock. Never before the time of its
  /// entry in `LeaseHeap`.
  var expiry: UInt64 = 0
  /// The root of the tree of its keys in the `KeyTable`.
  var rootKey = LeaseRecord.none
  var keyCount: UInt32 = 0
  /// Leader: the lease's place in the heap.
  var heapPosition = LeaseRecord.none
  var flags: Flags = []

  /// The remaining time in seconds, for a leader that knows of no renewal.
  var knownSeconds: Int64 {
    stored.remainingSeconds > 0 ? stored.remainingSeconds : stored.grantedSeconds
  }
}

/// The part of a lease that every member knows and that outlives the process.
package struct StoredLease: Hashable, Sendable {
  package var id: LeaseID
  /// The time to live that was granted, in seconds.
  package var grantedSeconds: Int64
  /// How many seconds were left at the last checkpoint; 0 when there was none since the last
  /// renewal.
  package var remainingSeconds: Int64
  /// The log entry that granted it, which distinguishes it from an earlier lease with the same ID.
  package var grantedAt: LogIndex
  /// The user who was granted it, from feature level 9.
  package var owner: UserKey

  /// Numbers from here on are no entries: they distinguish leases that a member took over from etcd's database,
  /// which does not say when they were granted.
  package static let takenOver = LogIndex(1 << 63)

  package init(
    id: LeaseID,
    grantedSeconds: Int64,
    remainingSeconds: Int64 = 0,
    grantedAt: LogIndex,
    owner: UserKey = .none
  ) {
    self.id = id
    self.grantedSeconds = grantedSeconds
    self.remainingSeconds = remainingSeconds
    self.grantedAt = grantedAt
    self.owner = owner
  }

  /// Whether the lease was there when the entry `index` was applied.
  func isGranted(asOf index: LogIndex) -> Bool {
    grantedAt <= index || grantedAt >= Self.takenOver
  }
}
