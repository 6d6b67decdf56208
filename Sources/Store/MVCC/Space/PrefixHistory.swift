package import MartletBase
import Synchronization

/// The history of a prefix that has a limit of bytes. Space in the file is counted after compression.
package struct PrefixHistory: Equatable, Sendable {
  package var prefix: [UInt8]
  package var bytesMax: Int
  /// Like `StoreAccount.surplus`, without that of the limited prefixes within this one.
  package var surplus: Footprint

  package init(prefix: [UInt8], bytesMax: Int, surplus: Footprint) {
    self.prefix = prefix
    self.bytesMax = bytesMax
    self.surplus = surplus
  }
}

// The history of limited prefixes, for the replica's policy. Apply thread, between batches.
extension Store {
  package func prefixHistories() -> [PrefixHistory] {
    guard let ranges = space.ranges else { return [] }
    var own: [Footprint] = ranges.entries.map(\.ledger.surplus)
    for (position, entry) in ranges.entries.enumerated() where entry.bytesMax > 0 {
      if let parent = ranges.limitedParent(of: position) { own[parent] -= entry.ledger.surplus }
    }
    return zip(ranges.entries, own).filter { $0.0.bytesMax > 0 }.map { entry, surplus in
      PrefixHistory(prefix: entry.range.key, bytesMax: entry.bytesMax, surplus: stored(surplus))
    }
  }

  /// The oldest revision at which a compaction of a limited prefix frees `bytes`, or else as much as it can. The deletions since
  /// its last put stay. Nil if the prefix is compacted that far.
  package func revision(
    freeing bytes: Int,
    of resource: Footprint.Resource,
    under prefix: [UInt8]
  ) -> Revision? {
    let range = RangeLedgers.Range(key: prefix, end: RangeEnd.ofPrefix(prefix))
    guard let ledger = space.ranges?[range] else { return nil }
    let freed: Int = resource == .file ? statistics.plain(bytes) : bytes
    let left: Int = (ledger.peak + ledger.surplus)[resource] - freed
    let found: Int64 = ledger.revision(keeping: left...left, of: resource) ?? ledger.lastPut
    let target = Revision(min(found, ledger.lastPut))
    return target > compactedRevision(ofPrefix: prefix) ? target : nil
  }

  /// The revision up to which the whole prefix is compacted; 0 if it never was.
  package func compactedRevision(ofPrefix prefix: [UInt8]) -> Revision {
    let range = RangeLedgers.Range(key: prefix, end: RangeEnd.ofPrefix(prefix))
    let covering: [RangeCompaction] = rangeCompactions.all.filter { $0.range.encloses(range) }
    return Revision(covering.reduce(max(0, compacted)) { max($0, $1.revision) })
  }

  /// From now on, the history of limited prefixes does not count towards the quota, because it is compacted when its space is needed.
  package func exemptLimitedHistoryFromQuota() {
    guard !statistics.exemptsLimitedHistory.load(ordering: .relaxed) else { return }
    statistics.exemptsLimitedHistory.store(true, ordering: .relaxed)
    noteHistory()
  }
}
