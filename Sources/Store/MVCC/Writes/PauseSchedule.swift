package import MartletProto

/// Decides when a change that visits many keys pauses, for readers and for `Store.whilePaused`. Apply thread.
///
/// The change is still atomic. All of it has the revision `current + 1`, and `current` advances only at its end, so a read at a
/// revision up to `current` finds a deleted key in the key's history. A reader must therefore not assume that the index's newest
/// state is that of `current`: the live counts hold only from the root's `liveSince` on. Compaction waits for the batch's end.
struct PauseSchedule {
  fileprivate var stepsPerPause: Int = Store.stepsPerPause
  fileprivate var whilePaused: (() -> Void)?
  /// The steps since the batch began or last paused. Invariant: below `stepsPerPause`, unless a pause is due.
  private var stepCount: Int = 0

  @inline(__always)
  mutating func reset() { stepCount = 0 }

  /// Returns whether a pause is due.
  @inline(__always)
  fileprivate mutating func add(steps: Int) -> Bool {
    assert(steps >= 0, "\(steps) steps")
    stepCount += steps
    return stepCount >= stepsPerPause
  }
}

extension Store {
  /// The default of `stepsPerPause`.
  package static let stepsPerPause = 1024
  /// Reading a pair counts as this many steps, because it may wait for the disk.
  static let stepsPerRead = 64

  /// The number of keys that a batch visits between two pauses. The simulator lowers it.
  package var stepsPerPause: Int {
    get { pauses.stepsPerPause }
    set { pauses.stepsPerPause = newValue }
  }

  /// Runs on the apply thread in each pause. It may read the store, but not change it.
  package var whilePaused: (() -> Void)? {
    get { pauses.whilePaused }
    set { pauses.whilePaused = newValue }
  }

  /// Counts the work on `count` keys, and pauses if it is time. The index must be consistent. Apply thread, inside a batch.
  @inline(__always)
  package func noteSteps(_ count: Int) {
    if pauses.add(steps: count) { pause() }
  }

  /// Whether the index shows a part of a change that `current` does not include yet. With the lock held.
  var hasPartialChange: Bool { index.root.liveSince > current }

  /// Whether the store has so many keys that a change can be long. Apply thread, inside a batch.
  package var allowsLongChanges: Bool { index.keyCount >= stepsPerPause }

  /// The number of keys that a request would delete. Apply thread, inside a batch.
  package func visitCount(_ request: Etcdserverpb.DeleteRangeRequest.View) -> Int {
    visitCount(request.key, request.rangeEnd)
  }

  /// The number of keys that the compares and both branches of a transaction would delete, or visit in ranges.
  package func visitCount(_ request: Etcdserverpb.TxnRequest.View) -> Int {
    var total = visitCount(request.success) + visitCount(request.failure)
    for compare in request.compare where !compare.rangeEnd.isEmpty {
      total += visitCount(compare.key, compare.rangeEnd)
    }
    return total
  }

  private func visitCount(_ branch: some Sequence<Etcdserverpb.RequestOp.View>) -> Int {
    var total = 0
    for operation in branch {
      switch operation.request {
      case .requestDeleteRange(let deletion): total += visitCount(deletion)
      case .requestRange(let range) where !range.rangeEnd.isEmpty:
        total += range.revision > 0 ? index.keyCount : visitCount(range.key, range.rangeEnd)
      case .requestTxn(let nested): total += visitCount(nested)
      case .requestPut, .requestRange, nil: break
      }
    }
    return total
  }

  private func visitCount(_ key: UnsafeRawBufferPointer, _ end: UnsafeRawBufferPointer) -> Int {
    end.isEmpty ? 1 : index.liveCount(in: KeySpan(key: key, rangeEnd: end))
  }
}

extension ReadContext {
  /// See `Store.noteSteps`. Does nothing for a read outside a batch.
  @inline(__always)
  func noteSteps(_ count: Int) {
    if isApply { store.noteSteps(count) }
  }
}
