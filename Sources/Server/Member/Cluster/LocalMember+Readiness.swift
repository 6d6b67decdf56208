import Logging
import MartletBase
import MartletMembership
package import MartletReplica
import MartletThreads

// Whether the member serves clients.
extension LocalMember {
  package var readiness: Readiness {
    var facts = Readiness.Facts()
    facts.isDamaged = status.isCorrupt
    facts.hasStarted = hasStarted
    facts.isStopping = isStopping
    facts.hasLeader = status.hasLeader || !status.role.canConfirmReads
    facts.isLeaderless = status.progress.isLeaderless
    facts.isLagging = status.progress.isLagging
    return Readiness(facts)
  }

  /// Call it every `PublishedProgress.interval`, on any thread but the replica's.
  package func reviewProgress() {
    guard hasStarted else { return }
    let current: ReplicaStatus = status.current
    let seen = ProgressMonitor.Observation(
      applied: current.applied,
      hasLeader: current.leader != .none,
      hasLogFailed: current.logState.hasFailed
    )
    let change: Bool? = status.progress.review(seen, members: status.memberList) { isLagging in
      replica.post(.lagging(isLagging))
    }
    if let change { log(isLagging: change, current) }
  }

  private func log(isLagging: Bool, _ current: ReplicaStatus) {
    var fields: Logger.Metadata = ["applied": "\(current.applied)"]
    guard isLagging else {
      return logger.notice("this member accepts clients again", metadata: fields)
    }
    fields["cause"] = current.logState.failure.map { .string($0) }
    logger.warning(
      "this member does not keep up with the others; sending its clients to them",
      metadata: fields
    )
  }

  /// Why this member cannot serve a linearizable read now; nil when it can.
  package func linearizableReadFailure() async -> RequestError? {
    if isStopping { return .serverStopped }
    if status.integrity.divergence != nil { return .corrupt }
    if status.progress.isLagging { return .lagging }
    guard status.hasLeader else { return .noLeader }
    return await waitUntilUpToDate() ? nil : .timeout
  }
}
