import MartletMVCC

/// How much of one resource the history may take in the compaction mode `space`.
///
/// The budget is a share of what the live data leaves, measured at its peak since the last compaction. A deletion therefore changes
/// neither the budget nor its use: only puts lead to a compaction.
struct HistoryBudget {
  let resource: Footprint.Resource
  private let peakBytes: Int
  let usedBytes: Int
  private(set) var budgetBytes: Int
  private let isWorthwhile: Bool

  /// Less history than this fraction of the limit is never worth a compaction. Otherwise a store that live pairs fill would be
  /// compacted after each write.
  private static let historyShareMin: Int = 64

  init(_ resource: Footprint.Resource, bytesMax: Int, _ store: StoreAccount) {
    self.resource = resource
    peakBytes = store.peak[resource]
    usedBytes = store.surplus[resource]
    // History gets less of the memory, because a received snapshot and the backup's verification build a second index.
    budgetBytes = max(0, bytesMax - peakBytes) / (resource == .file ? 2 : 3)
    isWorthwhile = usedBytes > max(0, bytesMax) / Self.historyShareMin
  }

  /// The leader decides for all members. A follower has a higher threshold, which it reaches only if its limit is lower.
  func isExceeded(atLeader isLeader: Bool) -> Bool {
    isWorthwhile && usedBytes > (isLeader ? budgetBytes : budgetBytes + budgetBytes / 2)
  }

  /// Lowers the budget to half of its current use.
  mutating func halveUse() { budgetBytes = usedBytes / 2 }

  var isHalfUsed: Bool { isWorthwhile && usedBytes > budgetBytes / 2 }

  /// What a compaction is to leave. It frees a quarter of the budget, or only an eighth if the next step would be a large one.
  var keptBytes: ClosedRange<Int> {
    (peakBytes + budgetBytes - budgetBytes / 4)...(peakBytes + budgetBytes - budgetBytes / 8)
  }
}
