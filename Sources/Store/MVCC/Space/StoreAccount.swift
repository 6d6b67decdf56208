package import MartletBase

/// What a store keeps at one moment. Space in the file is counted after compression.
package struct StoreAccount: Equatable, Sendable {
  package var live = Footprint()
  /// The most that was live at any revision since the compacted one. A deletion does not lower it.
  package var peak = Footprint()
  /// What is kept beyond `peak`, without the tombstones that no put has followed. A deletion does not raise it.
  package var surplus = Footprint()
  /// The history of the prefixes that have a limit of bytes.
  package var limitedHistory = Footprint()
  /// The revision of the newest put.
  package var lastPut = Revision(0)
  package var liveKeyCount: Int = 0
  /// The memory of the live keys and of the history since the last compaction, as an estimate.
  package var keptMemoryBytes: Int = 0
  /// The memory that the index really uses, including compacted revisions that are not removed yet.
  package var indexBytesUsed: Int = 0
  /// `indexBytesUsed` and the gaps that only keys of the same lengths can fill. A compaction closes all but a page of them for each length.
  package var indexBytesReserved: Int = 0

  package init() {}
}
