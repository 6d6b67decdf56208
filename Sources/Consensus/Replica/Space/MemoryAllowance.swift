package import MartletBase

/// How much of a member's memory its keys, their history and its leases may take.
package struct MemoryAllowance: Equatable, Sendable {
  /// For the data and for the work on it, which is unflushed writes, one deletion of all keys, or the receipt of a snapshot.
  private let bytes: Int
  private let unflushedBytes: Int
  /// By how much the data may exceed its limit until a compaction has freed memory.
  package let slackBytes: Int

  /// The process without data, including the pages of the program that it runs.
  private static let processBytes: Int = 24 << 20
  /// The entries of the log in memory, and other buffers that shrink with the budget.
  private static let bufferBytes: Int = 128 << 20
  /// The first parts of a snapshot, which a leader sends while this member may still be busy with a deletion.
  private static let snapshotPartsBytes: Int = 4 << 20
  /// What a deletion needs for each key until it is flushed.
  private static let deletionBytesPerKey: Int = 16

  package init(bytes: Int, unflushedBytes: Int, slackBytes: Int) {
    self.bytes = bytes
    self.unflushedBytes = unflushedBytes
    self.slackBytes = slackBytes
  }

  /// Nil if the budget has no limit. A sixteenth of the limit is left for the slack, and for gaps in the heap.
  package init?(_ budget: MemoryBudget) {
    guard let limit = budget.limitBytes, limit > 0 else { return nil }
    // The memtables, and the pages that LMDB keeps from its largest transaction.
    let unflushedBytes: Int = 2 * ReplicaConfiguration.storageBacklogBytesMax(for: budget)
    let otherBytes: Int =
      Self.processBytes + budget.scaled(Self.bufferBytes) + Self.snapshotPartsBytes + limit / 16
    self.init(
      bytes: max(limit - otherBytes, limit / 4 + unflushedBytes),
      unflushedBytes: unflushedBytes,
      slackBytes: limit / 32 + budget.scaled(64 << 20)
    )
  }

  /// Whether this much data fits if it takes the reserves too.
  func canHold(_ dataBytes: Int) -> Bool {
    dataBytes <= bytes + slackBytes
  }

  /// The limit for the data of a store with this many live keys.
  package func bytesMax(liveKeyCount: Int) -> Int {
    max(1, bytes - max(unflushedBytes, liveKeyCount * Self.deletionBytesPerKey))
  }
}
