package import MartletBase
package import MartletMVCC

/// The memory that a member's keys, their history and its leases take, and the decision whether they may grow.
///
/// Two amounts are limited. `bytesUsed` is what has to stay, and falls as soon as a deletion or a compaction is applied.
/// `bytesReserved` is what the process really holds, and may be above the limit by the allowance's slack. Where a
/// compaction is about to lower it, writes wait instead of being rejected.
package struct MemoryAccount: Equatable, Sendable {
  /// What the member sees at one moment.
  package struct Observation {
    package var store: StoreAccount
    package var leaseBytesUsed: Int = 0
    /// Includes the free places in the leases' tables.
    package var leaseBytesReserved: Int = 0
    /// Whether history is removed as soon as its memory is needed.
    package var compactsForSpace: Bool = false
    /// False when the newest revision is the compacted one. The keys that it deleted then stay until there is another.
    package var canCompact: Bool = true
    /// Whether the removal of compacted revisions is making progress.
    package var isRemoving: Bool = false
    /// The lowest `bytesMax` of the peers for which this member rejects growth.
    package var peerBytesMax: Int = .max

    package init(_ store: StoreAccount) {
      self.store = store
    }
  }

  /// Growth is allowed again below this share of the limit, in percent.
  private static let recoveredPercent: Int = 90

  /// 0 if there is no limit.
  package private(set) var bytesMax: Int = 0
  /// The bytes that count towards the limit. History does not if it is removed as needed.
  package private(set) var bytesUsed: Int = 0
  package private(set) var bytesReserved: Int = 0
  /// The live keys and the leases.
  package private(set) var liveBytes: Int = 0
  /// What compactions could free.
  package private(set) var historyBytes: Int = 0
  /// The most that `bytesReserved` may be.
  package private(set) var ceilingBytes: Int = .max
  /// Whether `bytesUsed` has exceeded the limit, and has not recovered yet.
  private var isAtLimit: Bool = false
  /// The same for the limit of a peer.
  package private(set) var isPeerFull: Bool = false
  /// Whether `bytesReserved` has used half of the slack, whatever the estimates say.
  package private(set) var isNearCeiling: Bool = false
  /// Whether `bytesReserved` has used all of the slack while no compaction was lowering it, and is still near the ceiling.
  package private(set) var isAtCeiling: Bool = false
  /// Whether applying waits until a compaction has freed memory.
  package private(set) var awaitsRemoval: Bool = false
  /// Whether history takes most of the memory that the live data leaves, so that its removal is urgent.
  package private(set) var isPressed: Bool = false

  package init() {}

  /// Whether this member's own memory has no capacity for more data.
  package var isFull: Bool { isAtLimit || isAtCeiling }

  /// Whether less than an eighth of the limit is free, counting history and gaps.
  var isNearlyFull: Bool { bytesMax > 0 && bytesReserved > bytesMax / 8 * 7 }

  /// Whether writes that add data are rejected.
  package var rejectsGrowth: Bool { isFull || isPeerFull }

  package mutating func update(_ seen: Observation, _ allowance: MemoryAllowance) {
    let store: StoreAccount = seen.store
    let liveKeyBytes: Int = min(store.live.memory, store.indexBytesUsed)
    let keptKeyBytes: Int = min(store.keptMemoryBytes, store.indexBytesUsed)
    bytesMax = allowance.bytesMax(liveKeyCount: store.liveKeyCount)
    bytesUsed = (seen.compactsForSpace ? liveKeyBytes : keptKeyBytes) + seen.leaseBytesUsed
    bytesReserved = store.indexBytesReserved + seen.leaseBytesReserved
    liveBytes = liveKeyBytes + seen.leaseBytesUsed
    historyBytes = store.indexBytesUsed - liveKeyBytes
    isPressed = historyBytes > (bytesMax - liveBytes) / 3 * 2

    // Deleted keys stay until new writes need their memory, so they must not keep those writes out.
    let deletedBytes: Int = seen.compactsForSpace ? store.peak.memory + seen.leaseBytesUsed : 0
    ceilingBytes = max(bytesMax, deletedBytes) + allowance.slackBytes
    isNearCeiling = seen.canCompact && bytesReserved > ceilingBytes - allowance.slackBytes / 2
    isAtCeiling = isNearCeiling && (isAtCeiling || bytesReserved > ceilingBytes && !seen.isRemoving)
    awaitsRemoval = isNearCeiling && seen.isRemoving
    isAtLimit = exceeds(bytesMax, hasExceeded: isAtLimit)
    isPeerFull = exceeds(seen.peerBytesMax, hasExceeded: isPeerFull)
  }

  private func exceeds(_ limit: Int, hasExceeded: Bool) -> Bool {
    bytesUsed > (hasExceeded ? limit / 100 * Self.recoveredPercent : limit)
  }
}
