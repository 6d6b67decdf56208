/// Decides which deleted records are worth erasing from the file.
///
/// New revisions are appended, and LMDB merges only pages that are less than a quarter full. Erasing a scattered record therefore
/// rewrites a page, and frees nothing. Such a record is hidden instead, until enough of its neighbours are deleted too.
enum DeletionPolicy {
  /// A shorter run of leaves is refilled from its neighbours.
  private static let runLeavesMin = 4

  /// Whether a block has lost so many entries that its remaining records are packed into new pages. An unknown count is 0.
  static func isSparse(entryCount: Int, deletedCount: Int) -> Bool {
    entryCount > 0 && 4 * deletedCount >= 3 * entryCount
  }

  /// Whether a transaction that deletes `count` of a block's entries can also erase its hidden records, and stay in proportion.
  static func erasesAtOnce(entryCount: Int, deleting count: Int) -> Bool {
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
