import MartletPrometheus
import MartletRPC
import MartletReplica

extension MemberMetrics {
  /// Records that the replica has responded to the proposal of a call with an error.
  func noteRejected(_ call: ServerCall, _ error: RequestError) {
    call.noteProposal(.rejected)
    if call.path == "/etcdserverpb.Cluster/MemberPromote" { notePromotionFailed(error) }
  }

  /// Counts a promotion that this member, as the leader, has rejected.
  func notePromotionFailed(_ error: RequestError) {
    guard error != .notLeader else { return }
    let (_, text) = error.codeAndText
    registry.counter(MetricCatalog.learnerPromotionFailures.name, [MetricLabel("Reason", text)])
      .increment(by: 1)
  }
}
