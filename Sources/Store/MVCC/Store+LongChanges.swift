package import MartletProto
import Synchronization

// A change that deletes many keys pauses regularly, for gets of single keys and for `whilePaused`.
//
// The change is still atomic. All of it has the revision `current + 1`, and `current` advances only at its end, so a lookup at a
// revision up to `current` finds a deleted key in the key's history. Counts, scans and new watches would see a part of the change.
// They keep waiting for the batch, and so does compaction.
extension Store {
  /// The number of keys that a batch deletes between two pauses.
  package static let stepsPerPause = 1024

  /// Counts one key. The index must be consistent.
  @inline(__always)
  func noteStep() {
    stepsSincePause += 1
    if stepsSincePause >= Self.stepsPerPause { pause() }
  }

  @inline(never)
  private func pause() {
    stepsSincePause = 0
    // A lookup reports the revision of the batch's earlier changes, so no later response may report a lower one.
    publishedCurrent.store(current, ordering: .releasing)
    publishedCompacted.store(compacted, ordering: .releasing)
    lock.admittingLookups { whilePaused?() }
  }

  /// Whether the store has so many keys that a change can be long. Apply thread, inside a batch.
  package var allowsLongChanges: Bool { index.liveCount >= Self.stepsPerPause }

  /// The number of keys that a request would delete. Apply thread, inside a batch.
  package func deletionCount(_ request: Etcdserverpb.DeleteRangeRequest.View) -> Int {
    if request.rangeEnd.isEmpty { return 1 }
    return index.liveCount(in: KeySpan(key: request.key, rangeEnd: request.rangeEnd))
  }

  /// The same for both branches of a transaction together.
  package func deletionCount(_ request: Etcdserverpb.TxnRequest.View) -> Int {
    deletionCount(request.success) + deletionCount(request.failure)
  }

  private func deletionCount(_ branch: some Sequence<Etcdserverpb.RequestOp.View>) -> Int {
    var total = 0
    for operation in branch {
      switch operation.request {
      case .requestDeleteRange(let deletion): total += deletionCount(deletion)
      case .requestTxn(let nested): total += deletionCount(nested)
      case .requestPut, .requestRange, nil: break
      }
    }
    return total
  }
}
