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
    /// The part of `written` that was history of `range`.
    var disposable = Footprint()
    /// The space of all tombstones since the ledger began.
    var tombstoneBytes: Int = 0
    /// The memory of the keys that this revision deleted. Only a later compaction removes them.
    var lingeringBytes: Int = 0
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

  /// The range whose history can be compacted separately.
  private var range: RangeCompaction?

  var live: Footprint { newest.live }

  /// The most that was live at any revision since the compacted one.
  var peak: Footprint { earlierPeak.raised(to: newest.live) }

  /// Everything that can still be read, if the compacted revision's pairs and all later changes can.
  var kept: Footprint { compacted.live + newest.written - compacted.written }

  /// Adds a put whose encoded pair has `pairBytes` bytes, and which made the space of the live pairs grow by `liveGrowth`.
  @inline(__always)
  func addPut(of key: UnsafeRawBufferPointer, at revision: Int64, pairBytes: Int, liveGrowth: Int) {
    let space: Int = RecordSpace.bytes(ofPair: pairBytes)
    let isCreation: Bool = liveGrowth == space
    let memory: Int = isCreation ? Footprint.memory(ofKey: key.count) : Footprint.updateMemoryBytes
    add(
      Footprint(file: space, memory: memory),
      of: key,
      at: revision,
      liveGrowth: Footprint(file: liveGrowth, memory: isCreation ? memory : 0)
    )
    deferredBytes = max(0, deferredBytes - space)
    lastPut = revision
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
      of: key,
      at: revision,
      liveGrowth: Footprint(file: liveGrowth, memory: -memory)
    )
    newest.tombstoneBytes += space
    newest.lingeringBytes += memory
    deferredBytes += space
  }

  @inline(__always)
  private func add(
    _ change: Footprint,
    of key: UnsafeRawBufferPointer,
    at revision: Int64,
    liveGrowth: Footprint
  ) {
    if revision != newest.revision { begin(revision) }
    newest.written += change
    newest.live += liveGrowth
    if range?.contains(key) == true { newest.disposable += change - liveGrowth }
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
    let last: Mark? =
      revision >= newest.revision ? newest : marks.last { $0.revision <= revision }
    compacted = last ?? compacted
    marks.removeAll { $0.revision <= revision }
    reviewMarks()
    earlierPeak = marks.reduce(compacted.live) { $0.raised(to: $1.live) }
    deferredBytes = min(deferredBytes, newest.tombstoneBytes - compacted.tombstoneBytes)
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

// The history of the range that was compacted last.
extension SpaceLedger {
  /// The space that a compaction of the range at the newest revision would free.
  var rangeHistory: Int { newest.disposable.file - compacted.disposable.file }

  /// Starts the accounting for a range whose existing history is estimated at `history` bytes of space, spread evenly over time.
  func track(_ range: RangeCompaction, history: Int) {
    self.range = range
    let all: Footprint = (kept - live).raised(to: Footprint())
    newest.disposable = all.scaled(by: min(1, Double(history) / Double(max(1, all.file))))
    newest.disposable.file = min(history, all.file)
    compacted.disposable = Footprint()
    let written = Double(max(1, newest.written.file - compacted.written.file))
    for place in marks.indices {
      let share: Double = Double(marks[place].written.file - compacted.written.file) / written
      marks[place].disposable = newest.disposable.scaled(by: share)
    }
  }

  /// Removes the range's history up to `revision` from all sums, as if it had never been written.
  func compactRange(at revision: Int64) {
    let last: Mark =
      revision >= newest.revision ? newest : marks.last { $0.revision <= revision } ?? compacted
    let freed: Footprint = last.disposable - compacted.disposable
    guard freed.file > 0 else { return }
    newest.written -= freed
    newest.disposable -= freed
    var remaining: [Mark] = []
    for var mark in marks {
      let share: Footprint = freed.limited(to: mark.disposable - compacted.disposable)
      mark.written -= share
      mark.disposable -= share
      // Marks that have moved close together would otherwise accumulate.
      let distance: Int = mark.written.file - (remaining.last ?? compacted).written.file
      if distance >= stepBytes / 2 { remaining.append(mark) }
    }
    marks = remaining
    reviewMarks()
  }

  /// The oldest marked revision at which a compaction of the range would leave at most `bytes` of its history.
  func revision(keepingRangeHistory bytes: Int) -> Int64? {
    marks.first { newest.disposable.file - $0.disposable.file <= bytes }?.revision
  }
}
