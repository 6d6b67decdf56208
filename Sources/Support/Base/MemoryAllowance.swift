/// The share of a `MemoryPlan` that a member's keys, their history and its leases may take.
package struct MemoryAllowance: Equatable, Sendable {
  /// For the data and for the work on it, which is unflushed writes, one deletion of all keys, or the receipt of a snapshot.
  let bytes: Int
  private let unflushedBytes: Int
  /// By how much the data may exceed its limit until a compaction has freed memory.
  package let slackBytes: Int

  /// The memory that a deletion needs for each key until it is flushed.
  private static let deletionBytesPerKey: Int = 16

  package init(bytes: Int, unflushedBytes: Int, slackBytes: Int) {
    self.bytes = bytes
    self.unflushedBytes = unflushedBytes
    self.slackBytes = slackBytes
  }

  /// Whether this much data fits if it takes the reserves too.
  package func canHold(_ dataBytes: Int) -> Bool {
    dataBytes <= bytes + slackBytes
  }

  /// The limit for the data of a store with this many live keys.
  package func bytesMax(liveKeyCount: Int) -> Int {
    max(1, bytes - max(unflushedBytes, liveKeyCount * Self.deletionBytesPerKey))
  }
}
