package import MartletBase

/// Decides which deleted records are worth erasing from the file.
///
/// New revisions are appended, and LMDB merges only pages that are less than a quarter full. Erasing a scattered record therefore
/// rewrites a page, and frees nothing. Such a record is hidden instead, until the rest of its block is packed into fewer pages.
package enum DeletionPolicy {
  /// A shorter run of leaves is refilled from its neighbours.
  private static let runLeavesMin = 4

  /// The blocks to pack in the next transaction, in ascending order. `shares` has the deleted share of each block's entries.
  ///
  /// The later a block is packed, the fewer records are copied. So the sparsest go first, and only while the pages waste more than a third
  /// of the data's size, or of the free quota. Keeping the waste below an eighth would copy too much.
  package static func blocksToPack(
    _ shares: [ChangeRevision: Double],
    bytesInUse: Int,
    bytesOccupied: Int,
    quotaBytes: Int?,
    memory: MemoryPlan
  ) -> [ChangeRevision] {
    let wasteMax: Int = max(bytesInUse / 8, min(bytesInUse, (quotaBytes ?? .max) - bytesInUse) / 3)
    // A nearly empty block is cheap to pack, and its entries in the index do not count as waste.
    let shareMin: Double =
      bytesOccupied - bytesInUse > wasteMax
      ? Double(wasteMax) / Double(bytesInUse + wasteMax) : 0.75
    // Until the transaction ends, the file holds both copies of a block, and memory the new one.
    let countMax: Int = min(max(2, bytesInUse / (32 << 20)), memory.packedBlockCountMax)
    return shares.lazy.filter { $0.value >= shareMin }
      .sorted { ($0.value, $1.key) > ($1.value, $0.key) }.prefix(countMax).map(\.key).sorted()
  }

  /// Whether a transaction that deletes `count` of a block's entries can also pack the block, and stay in proportion.
  static func packsAtOnce(entryCount: Int, deleting count: Int) -> Bool {
    2 * count >= entryCount
  }

  /// For each deleted record, whether it lies in a run of adjacent leaves that lose at least half of their space.
  static func freesPages(_ records: [FetchedRecords.Entry]) -> [Bool] {
    var result: [Bool] = []
    while result.count < records.count {
      let start = result.count
      var end = start + 1
      while end < records.count, (0...1).contains(records[end].leaf - records[end - 1].leaf) {
        end += 1
      }
      let leaves = records[end - 1].leaf - records[start].leaf + 1
      let bytes = records[start..<end].reduce(0) {
        $0 + RecordSpace.nodeOverheadBytes + $1.range.count
      }
      let isFreeing = leaves >= runLeavesMin && 2 * bytes >= leaves * RecordSpace.pageBytes
      result += repeatElement(isFreeing, count: end - start)
    }
    return result
  }
}
