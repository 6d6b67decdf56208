package import MartletBase
import MartletStorage

// Compacts the history of one key range and leaves the history of all other keys alone.
extension Store {
  /// A higher revision would leave too few numbers to continue from.
  private static let rangeRevisionMax: Int64 = 1 << 62
  /// The most pairs that are read to estimate the history of deleted keys.
  private static let sampleKeysMax = 128

  /// Compacts the keys from `key` up to, but not including, `end`. A future revision becomes the store's current one.
  /// Revision 0 removes nothing, and only starts the accounting of the range's history. An invalid request has no effect.
  /// Apply thread, inside a batch.
  package func compactRange(key: [UInt8], end: [UInt8], at revision: Revision) {
    guard !key.isEmpty, key.lexicographicallyPrecedes(end),
      (0...Self.rangeRevisionMax).contains(revision.rawValue)
    else { return }
    advance(to: max(current, revision.rawValue))
    var ranges = rangeCompactions.all
    let known = ranges.firstIndex { $0.key == key && $0.end == end }
    var range =
      known.map { ranges.remove(at: $0) }
      ?? RangeCompaction(key: key, end: end, revision: 0, firstAppliedAt: current)
    range.revision = max(range.revision, revision.rawValue)
    replaceRangeCompactions(with: ranges + [range])
    releaseBorrowedKeysSoon()
    if known == nil { trackRanges(of: limits.table) }
    space.compact(range)
    compactor.noteRangeCompaction()
    writer.noteCompaction(of: range)
  }

  /// The oldest revision at which a compaction of the range of `trackCompactedChanges` would leave at most `bytes` of its
  /// history. Any thread that does not hold the lock.
  package func revision(keepingRangeHistory bytes: Int) -> Revision {
    lock.lockForReading()
    defer { lock.unlock() }
    return Revision(trackedLedger?.revision(keepingHistory: statistics.plain(bytes)) ?? current)
  }

  /// The ledger of the range of `trackCompactedChanges`, once that range has been compacted. With the lock held.
  var trackedLedger: SpaceLedger? {
    guard let ranges = space.ranges, let tracked = compactedChanges else { return nil }
    return ranges[RangeLedgers.Range(key: tracked.key, end: tracked.end)]
  }

  /// Gives each compacted range and each prefix with a limit of bytes a ledger. Apply thread, inside a batch.
  func trackRanges(of table: LimitTable) {
    space.track(table, rangeCompactions.all, estimate: estimatedHistory)
  }

  /// With the lock held.
  func replaceRangeCompactions(with ranges: [RangeCompaction]) {
    rangeCompactions.replace(with: ranges)
    pins.beginEpoch()
  }

  /// The index has only the lengths of current pairs, so the older pairs of a key are assumed to be as long. For deleted
  /// keys, the mean length of a sample is used.
  private func estimatedHistory(of range: RangeLedgers.Range) -> Int {
    var bytes = 0
    var deletedChanges = 0
    var sample: [KeyChange] = []
    var next: [UInt8]? = range.key
    while let key = next, key.lexicographicallyPrecedes(range.end) {
      next = index.forEachRecord(from: key, countMax: 1000) { record in
        noteSteps(1)
        guard range.end.withUnsafeBytes({ compareKeys(record.key, $0) < 0 }) else { return }
        bytes += record.olderCount * record.space
        guard let last = record.deletedPut else { return }
        deletedChanges += record.olderCount
        if sample.count < Self.sampleKeysMax { sample.append(last) }
      }
    }
    let sampleBytes = sample.reduce(0) { sum, change in
      noteSteps(Self.stepsPerRead)
      return sum
        + RecordSpace.bytes(ofPair: (try? applyReader.pair(change.main, change.sub))?.count ?? 0)
    }
    return bytes + deletedChanges * (sampleBytes / max(1, sample.count))
  }
}
