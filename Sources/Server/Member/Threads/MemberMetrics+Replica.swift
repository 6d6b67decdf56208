import CoreMetrics
import MartletPrometheus
package import MartletRPCServer
package import MartletReplica
import MartletTelemetry

// The metrics of the replica's results.
extension MemberMetrics {
  /// Records that the replica has responded to the proposal of a call with an error.
  package func noteRejected(_ call: ServerCall, _ error: RequestError) {
    call.noteProposal(.rejected)
    if call.path == "/etcdserverpb.Cluster/MemberPromote" { notePromotionFailed(error) }
  }

  /// Counts a promotion that this member, as the leader, has rejected.
  func notePromotionFailed(_ error: RequestError) {
    guard error != .notLeader else { return }
    let text: String = error.description
    registry.counter(promotionFailures, [MetricLabel("Reason", text)])
      .increment(by: 1)
  }
}
