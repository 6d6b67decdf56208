package import MartletProto
import Synchronization

// A change that visits many keys pauses regularly, for readers and for `whilePaused`.
//
// The change is still atomic. All of it has the revision `current + 1`, and `current` advances only at its end, so a read at a
// revision up to `current` finds a deleted key in the key's history. A reader must therefore not assume that the index's newest
// state is that of `current`: the live counts hold only from the root's `liveSince` on. Compaction waits for the batch's end.
extension Store {
  /// The number of keys that a batch visits between two pauses.
  package static let stepsPerPause = 1024
  /// Reading a pair counts as this many steps, because it may wait for the disk.
  static let stepsPerRead = 64

  /// Counts the work on `count` keys, and pauses if it is time. The index must be consistent. Apply thread, inside a batch.
  @inline(__always)
  package func noteSteps(_ count: Int) {
    stepsSincePause += count
    if stepsSincePause >= stepsPerPause { pause() }
  }

  @inline(never)
  private func pause() {
    stepsSincePause = 0
    limitEvents(adding: 0)
    // A read reports the revision of the batch's earlier changes, so no later response may report a lower one.
    publishedCurrent.store(current, ordering: .releasing)
    publishedCompacted.store(compacted, ordering: .releasing)
    lock.admittingReaders { whilePaused?() }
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
