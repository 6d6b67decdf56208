package import MartletStorage

/// Limits on the data that slow readers keep in the store: compacted revisions that responses have pinned, and pages that
/// snapshots keep from being reused. The flush thread enforces them.
package struct RetentionLimits {
  /// How long a compaction waits for responses that read an older revision.
  private static let patienceNanoseconds: UInt64 = 20_000_000_000
  /// A snapshot may retain this much however small the quota is, which is a few flushes.
  private static let clientSnapshotBytesMin = 16 << 20
  private static let memberSnapshotBytesMin = 1 << 30

  /// `Int.max` where there is no quota.
  private var quotaBytes: Int
  /// When the compaction began to wait, and the store's size and memory at that time.
  private var waiting: (since: UInt64, bytesInUse: Int, memoryBytes: Int)?
  private var isDiskFull: Bool = false

  package init(quotaBytes: Int?) {
    self.quotaBytes = quotaBytes ?? .max
  }

  package mutating func change(quotaBytes: Int?) {
    self.quotaBytes = quotaBytes ?? .max
  }

  /// To be called after each step of the flush thread. `isBlocked` says whether a compaction waits for a pin, and `now` is
  /// in nanoseconds. The wait ends early when the store has grown by a quarter of its free quota or half of its free memory, when
  /// writes wait for the compaction, or when the disk is full.
  package mutating func mustRevokePins(
    isBlocked: Bool,
    bytesInUse: Int,
    memory: MemoryAccount = MemoryAccount(),
    isDiskFull: Bool,
    now: UInt64
  ) -> Bool {
    self.isDiskFull = isDiskFull
    guard isBlocked else {
      waiting = nil
      return false
    }
    let start = waiting ?? (since: now, bytesInUse: bytesInUse, memoryBytes: memory.bytesReserved)
    waiting = start
    let growthMax = max(0, quotaBytes - start.bytesInUse) / 4
    let memoryGrowthMax: Int = max(0, memory.ceilingBytes - start.memoryBytes) / 2
    return isDiskFull || memory.awaitsRemoval || bytesInUse - start.bytesInUse > growthMax
      || memory.bytesReserved - start.memoryBytes > memoryGrowthMax
      || now - start.since >= Self.patienceNanoseconds
  }

  /// Whether a snapshot is cancelled for the pages that it keeps from being reused.
  ///
  /// A client's snapshot may retain half of the free quota, but enough that a nearly full store can be backed up under load. A member's
  /// may retain more, because the member cannot catch up in any other way. While clients write little, the growth is the work of
  /// compactions, which may rewrite every page once. A full disk leaves only the minimum, whatever the quota.
  package func mustCancel(
    _ purpose: ExportPurpose,
    from start: FileGrowth,
    to now: FileGrowth
  ) -> Bool {
    let quotaBytes: Int = isDiskFull ? 0 : quotaBytes
    let bytesMax: Int =
      switch purpose {
      case .backup: max((quotaBytes - now.inUse) / 2, quotaBytes / 4, Self.clientSnapshotBytesMin)
      case .member: max(quotaBytes, Self.memberSnapshotBytesMin)
      }
    let rewritten: Int = now.flushed - start.flushed < bytesMax ? start.occupied : 0
    let needed: Int = start.occupied + max(0, now.inUse - start.inUse)
    return now.allocated > start.allocated && now.allocated - needed - rewritten > bytesMax
  }
}
