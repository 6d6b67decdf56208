import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
package import MartletRaft

// An entry that deletes millions of keys takes longer than an election timeout. Meanwhile the replica takes no input and does not
// tick, so it neither campaigns nor steps down. Its peers would, unless they hear from it.
extension ReplicaMachine {
  /// Called regularly in the middle of a long entry. The only method of the replica that it may call is `takeMessagesDuringApply`.
  package var whileApplying: (() -> Void)? {
    get { store.whilePaused }
    set { store.whilePaused = newValue }
  }

  /// The messages that may be sent while an entry is being applied. They include the appends of the turn so far, so that followers learn
  /// of the commit and apply the entry at the same time as their leader.
  package func takeMessagesDuringApply(withKeepAlives: Bool) -> [RaftMessage] {
    guard neededRepair == nil else { return [] }
    let keepAlives = withKeepAlives ? raft.keepAlives : []
    // Only entries have to wait until peers of a lower feature level are cut off.
    guard !hasUnreportedLevel else { return keepAlives }
    defer { messagesBeforeApply.removeAll { $0.kind == .app } }
    return messagesBeforeApply.filter { $0.kind == .app } + keepAlives
  }

  /// Whether a full turn has work without any further input: entries that a brief turn has left, or expired leases.
  package var hasWorkForOwnThread: Bool {
    (!committed.entries.isEmpty && !hasFullBacklog) || hasExpiryToPropose
  }

  /// Whether an entry may visit so many keys that it must not be applied on a borrowed thread. That thread may be the one that
  /// sends the heartbeats. The caller has begun a batch.
  func mayTakeLong(_ entry: Entry) -> Bool {
    guard store.allowsLongChanges, case .normal(let bytes) = entry.payload else { return false }
    return bytes.withUnsafeBytes {
      visitedKeysMax(InternalRequest($0, epoch: configuration.epoch)) >= Store.stepsPerPause
    }
  }

  private func visitedKeysMax(_ request: InternalRequest) -> Int {
    switch request.operation {
    case .deleteRange:
      let view: Etcdserverpb.DeleteRangeRequest.View? = decoded(request)
      return view.map { store.visitCount($0) } ?? 0
    case .txn:
      let view: Etcdserverpb.TxnRequest.View? = decoded(request)
      return view.map { store.visitCount($0) } ?? 0
    case .leaseRevoke:
      let view: Etcdserverpb.LeaseRevokeRequest.View? = decoded(request)
      // A lease that is being expired has no times.
      return view.flatMap { leases.times(of: LeaseID($0.id), now: now)?.keyCount } ?? .max
    // A new limit counts the keys of its prefix, and the first compaction of a range visits the range's keys.
    case .leaseMaintenance, .setLimit, .rangeCompaction:
      return .max
    default:
      return 0
    }
  }
}
