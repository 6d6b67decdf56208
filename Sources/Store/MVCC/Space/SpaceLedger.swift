import MartletStorage

/// Keeps account of what the store's content takes in memory, and in its file without compression, by revision: what is live, and
/// what the history since the last compaction adds. From that it knows which compaction frees how much.
///
/// The sums follow from the content alone, so they are the same on all members, and compacted revisions do not count
/// any more, although it takes a while until they are removed. Only the apply thread changes it, under the store's lock.
final class SpaceLedger {
  /// The sums as they were once all changes of a revision had been applied.
  private struct Mark {
    var revision: Int64 = 0
    /// The pairs that were live.
    var live = Footprint()
    /// All changes since the ledger began.
    var written = Footprint()
    /// The space of all tombstones since the ledger began.
    var tombstoneBytes: Int = 0
    /// The memory of the keys that this revision deleted. Only a later compaction removes them.
    var lingeringBytes: Int = 0

    /// All history since the ledger began. It never falls from one mark to the next.
    var history: Footprint { written - live }
  }

  /// The most marks that are kept. When there are more, every other one goes.
  private static let marksMax: Int = 1024
  private static let stepBytesMin: Int = 64 << 10

  /// The state after the last change.
  private var newest = Mark()
  /// The state at the compacted revision, or at an earlier one shortly before it.
  private var compacted = Mark()
  /// Later states, ascending.
  private var marks: [Mark] = []
  /// How much space is written from one mark to the next.
  private var stepBytes: Int = SpaceLedger.stepBytesMin
  /// The written space from which on the next mark is due.
  private var nextMarkBytes: Int = SpaceLedger.stepBytesMin

  /// Like `peak`, without the newest revision.
  private var earlierPeak = Footprint()
  /// The space of recent tombstones that no put has followed: each byte of a put takes one byte off.
  private(set) var deferredBytes: Int = 0
  /// The revision of the newest put.
  private(set) var lastPut: Int64 = 0

  /// Nil while no range is accounted for separately, and in the ledger of a range.
  private(set) var ranges: RangeLedgers?

  var live: Footprint { newest.live }

  /// The most that was live at any revision since the compacted one.
  var peak: Footprint { earlierPeak.raised(to: newest.live) }

  /// Everything that can still be read, if the compacted revision's pairs and all later changes can.
  var kept: Footprint { compacted.live + newest.written - compacted.written }

  /// The part of `kept` that is not live.
  var history: Footprint { newest.history - compacted.history }

  /// See `StoreAccount.surplus`.
  var surplus: Footprint {
    (kept - peak - Footprint(file: deferredBytes)).raised(to: Footprint())
  }

  /// Adds a put whose encoded pair has `pairBytes` bytes, and which made the space of the live pairs grow by `liveGrowth`.
  @inline(__always)
  func addPut(of key: UnsafeRawBufferPointer, at revision: Int64, pairBytes: Int, liveGrowth: Int) {
    let space: Int = RecordSpace.bytes(ofPair: pairBytes)
    let isCreation: Bool = liveGrowth == space
    let memory: Int = isCreation ? Footprint.memory(ofKey: key.count) : Footprint.updateMemoryBytes
    add(
      Footprint(file: space, memory: memory),
      at: revision,
      liveGrowth: Footprint(file: liveGrowth, memory: isCreation ? memory : 0)
    )
    deferredBytes = max(0, deferredBytes - space)
    lastPut = revision
    if ranges != nil { addPutToRanges(key, revision, pairBytes, liveGrowth) }
  }

  /// Like `addPut`, for a deletion. `liveGrowth` is 0 if the deleted pair was compacted before the store was opened.
  @inline(__always)
  func addTombstone(
    of key: UnsafeRawBufferPointer,
    at revision: Int64,
    pairBytes: Int,
    liveGrowth: Int
  ) {
    let space: Int = RecordSpace.bytes(ofPair: pairBytes)
    let memory: Int = liveGrowth < 0 ? Footprint.memory(ofKey: key.count) : 0
    add(
      Footprint(file: space),
      at: revision,
      liveGrowth: Footprint(file: liveGrowth, memory: -memory)
    )
    newest.tombstoneBytes += space
    newest.lingeringBytes += memory
    deferredBytes += space
    if ranges != nil { addTombstoneToRanges(key, revision, pairBytes, liveGrowth) }
  }

  @inline(__always)
  private func add(_ change: Footprint, at revision: Int64, liveGrowth: Footprint) {
    if revision != newest.revision { begin(revision) }
    newest.written += change
    newest.live += liveGrowth
  }

  /// Closes the newest revision.
  @inline(__always)
  private func begin(_ revision: Int64) {
    earlierPeak = peak
    if newest.written.file >= nextMarkBytes { addMark() }
    newest.revision = revision
    newest.lingeringBytes = 0
  }

  @inline(never)
  private func addMark() {
    marks.append(newest)
    if marks.count > Self.marksMax {
      marks = marks.enumerated().filter { $0.offset % 2 == 0 }.map(\.element)
      stepBytes *= 2
    }
    nextMarkBytes = newest.written.file + stepBytes
  }

  /// Must be called after marks were removed or changed.
  private func reviewMarks() {
    if marks.count < Self.marksMax / 4 { stepBytes = max(stepBytes / 2, Self.stepBytesMin) }
    nextMarkBytes = (marks.last ?? compacted).written.file + stepBytes
  }

  /// Notes a compaction.
  func compact(at revision: Int64) {
    compacted = mark(notAfter: revision)
    marks.removeAll { $0.revision <= revision }
    reviewMarks()
    earlierPeak = marks.reduce(compacted.live) { $0.raised(to: $1.live) }
    deferredBytes = min(deferredBytes, newest.tombstoneBytes - compacted.tombstoneBytes)
    ranges?.compact(at: revision)
  }

  /// The newest known state up to `revision`; the compacted one if there is none.
  private func mark(notAfter revision: Int64) -> Mark {
    if revision >= newest.revision { return newest }
    var low: Int = 0
    var high: Int = marks.count
    while low < high {
      let middle: Int = (low + high) / 2
      if marks[middle].revision <= revision { low = middle + 1 } else { high = middle }
    }
    return low > 0 ? marks[low - 1] : compacted
  }

  /// The oldest marked revision at which a compaction would leave at most `bytes` in the file; nil when none would.
  func revision(keeping bytes: Int) -> Int64? {
    (marks + [newest]).first { kept(after: $0).file <= bytes }?.revision
  }

  /// The marked revision at which a compaction would leave the least that is within `bytes`. If none leaves that much, it is the
  /// oldest that leaves less; nil if all leave more. Deferred tombstones do not count.
  func revision(keeping bytes: ClosedRange<Int>, of resource: Footprint.Resource) -> Int64? {
    var found: Int64?
    for mark in marks {
      let deferred: Int = min(deferredBytes, newest.tombstoneBytes - mark.tombstoneBytes)
      let left: Footprint =
        kept(after: mark) + Footprint(file: -deferred, memory: mark.lingeringBytes)
      if left[resource] < bytes.lowerBound { return found ?? mark.revision }
      if left[resource] <= bytes.upperBound { found = mark.revision }
    }
    return found
  }

  private func kept(after mark: Mark) -> Footprint { mark.live + newest.written - mark.written }
}

// The ranges whose history can be compacted separately.
extension SpaceLedger {
  /// Accounts for the prefixes that `table` limits, and for the ranges of `compactions`. For a new range, `estimate` returns the
  /// space of its existing history.
  func track(
    _ table: LimitTable,
    _ compactions: [RangeCompaction],
    estimate: (RangeLedgers.Range) -> Int
  ) {
    ranges = RangeLedgers(table, compactions, previous: ranges) { range in
      history.file > 0 ? part(withHistory: estimate(range)) : SpaceLedger()
    }
  }

  /// The ledger of a range that has `bytes` of the history, spread like all of it.
  private func part(withHistory bytes: Int) -> SpaceLedger {
    let part = SpaceLedger()
    guard bytes > 0 else { return part }
    let share: Double = min(1, Double(bytes) / Double(history.file))
    for mark in marks {
      let written: Footprint = (mark.history - compacted.history).scaled(by: share)
      if written.file >= (part.marks.last?.written.file ?? 0) + part.stepBytes {
        part.marks.append(Mark(revision: mark.revision, written: written))
      }
    }
    part.newest = Mark(revision: newest.revision, written: history.scaled(by: share))
    part.newest.written.file = min(bytes, history.file)
    part.lastPut = lastPut
    part.reviewMarks()
    return part
  }

  @inline(never)
  private func addPutToRanges(
    _ key: UnsafeRawBufferPointer,
    _ revision: Int64,
    _ pairBytes: Int,
    _ liveGrowth: Int
  ) {
    ranges?.note(changeOf: key) {
      $0.addPut(of: key, at: revision, pairBytes: pairBytes, liveGrowth: liveGrowth)
    }
  }

  @inline(never)
  private func addTombstoneToRanges(
    _ key: UnsafeRawBufferPointer,
    _ revision: Int64,
    _ pairBytes: Int,
    _ liveGrowth: Int
  ) {
    ranges?.note(changeOf: key) {
      $0.addTombstone(of: key, at: revision, pairBytes: pairBytes, liveGrowth: liveGrowth)
    }
  }

  /// Notes the compaction of a tracked range.
  func compact(_ range: RangeCompaction) {
    ranges?.compact(range.range, at: range.revision, within: self)
  }

  /// Removes the history that `part` has up to `revision` from all sums, as if it had never been written.
  func remove(historyOf part: SpaceLedger, through revision: Int64) {
    let available: Footprint = history
    func freed(before mark: Mark) -> Footprint {
      let bytes: Footprint = part.mark(notAfter: min(mark.revision, revision)).history
      return (bytes - part.compacted.history).limited(to: available)
    }
    let total: Footprint = freed(before: newest)
    guard total.file > 0 else { return }
    newest.written -= total
    var later: Mark = newest
    var remaining: [Mark] = []
    for var mark in marks.reversed() {
      // The two ledgers have their marks at different revisions.
      let left: Footprint = (mark.history - freed(before: mark)).raised(to: compacted.history)
      mark.written = mark.live + left.limited(to: later.history)
      // Marks that have moved close together would otherwise accumulate.
      guard later.written.file - mark.written.file >= stepBytes / 2 else { continue }
      remaining.append(mark)
      later = mark
    }
    marks = remaining.reversed()
    reviewMarks()
  }

  /// The oldest marked revision at which a compaction would leave at most `bytes` of history in the file.
  func revision(keepingHistory bytes: Int) -> Int64? {
    marks.first { newest.history.file - $0.history.file <= bytes }?.revision
  }
}
