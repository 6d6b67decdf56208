import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft

extension ReplicaMachine {
  /// Proposes the compaction that `CompactionPolicy` asks for, and reports when it is applied. Called in every turn.
  func compactIfDue(into output: inout ReplicaOutput) {
    // While nothing can be applied, a compaction would only make the log longer.
    guard compactionPolicy != nil, !hasFullBacklog else { return }
    // The quota of a read replica must not cost the voters their history.
    guard raft.role == .leader || !isReadReplica else { return }
    var seen = CompactionPolicy.Observation(now: now, newest: store.currentRevision)
    seen.compacted = store.compactedRevision
    seen.live = store.statistics.liveSpace
    seen.history = store.statistics.historySpace
    seen.hasLeader = raft.leader != .none
    seen.isLeader = raft.role == .leader
    output.autoCompaction = compactionPolicy?.takeCompletion(seen)
    if let target = compactionPolicy?.target(seen, revisionKeeping: store.revision(keeping:)) {
      propose(.compaction, Etcdserverpb.CompactionRequest(revision: target.rawValue).encoded())
    }
  }
}
