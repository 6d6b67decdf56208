package import MartletBase
import MartletRaft

// Transfers of leadership: on request, before a stop, and because the disk hangs.
extension ReplicaMachine {
  /// Begins to transfer leadership to `target`, or if that is nil, to the active voter with the most
  /// complete log. Returns the target; nil when this member does not lead or nobody can take over.
  /// `status.leader` shows whether the transfer succeeds. It is given up after an election timeout.
  package func transferLeadership(to target: MemberID? = nil) -> MemberID? {
    guard raft.role == .leader, let target = target ?? transferCandidate else { return nil }
    raft.transferLeadership(to: target)
    return raft.transferee == target ? target : nil
  }

  /// The member to which leadership is being transferred; `.none` when there is no transfer.
  package var transferee: MemberID { raft.transferee }

  /// The voter with the most complete log among those that were heard from recently.
  var transferCandidate: MemberID? {
    raft.progress
      .filter { $0.id != configuration.memberID && !$0.isLearner && $0.isRecentlyActive }
      .max { $0.match < $1.match }?.id
  }

  /// Whether a write to the log has taken longer than an election timeout. Always false for a member
  /// that is alone, since no other could lead instead.
  package var isDiskStalled: Bool {
    guard let oldest = logWrites.oldestTick, !isAlone else { return false }
    return tickCount - oldest > UInt64(configuration.raft.electionTimeoutTicks)
  }

  /// Called with each tick. A member whose disk hangs can acknowledge nothing: it transfers leadership,
  /// steps down if that does not work, and does not try to lead until the disk answers.
  func watchDisk() {
    let isStalled = isDiskStalled
    raft.mayLead = !isStalled
    let ticks = logWrites.countTick(isStalled: isStalled)
    guard isStalled else { return }
    // A transfer begins at the first tick of the stall, and has one election timeout.
    let isTransferring =
      ticks == 1
      ? transferLeadership() != nil : ticks - 1 <= configuration.raft.electionTimeoutTicks
    if raft.role != .leader || !isTransferring { raft.stepDown() }
  }
}
