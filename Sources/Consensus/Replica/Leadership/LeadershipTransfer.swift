package import MartletBase
import MartletRaft

/// Follows a transfer of leadership to its outcome.
package struct LeadershipTransfer {
  package enum Outcome: Sendable {
    case done
    case notLeader
    /// No transfer has begun, for example because no voter can take over.
    case refused
    case failed
  }

  private let target: MemberID
  private let patienceNanoseconds: UInt64
  /// Since when there has been no leader, by the replica's clock; nil while there is one.
  private var leaderlessSince: UInt64?

  /// Follows a transfer that `ReplicaMachine.reviewLeadership` has begun. The target may fail when
  /// this member has already stepped down for it, so the transfer counts as failed when there is no
  /// leader for `patienceNanoseconds` and the time that slow disks add to an election.
  package init(to target: MemberID, patienceNanoseconds: UInt64) {
    self.target = target
    self.patienceNanoseconds = patienceNanoseconds
  }

  /// The outcome; nil while the transfer is under way. To be called after each turn.
  package mutating func outcome(_ machine: ReplicaMachine) -> Outcome? {
    let leader = machine.status.leader
    if leader == target { return .done }
    guard leader == .none else {
      leaderlessSince = nil
      // When the transfer is not under way any more, it was given up or another member was elected.
      return machine.transferee == target ? nil : .failed
    }
    let since = leaderlessSince ?? machine.now
    leaderlessSince = since
    let writes =
      machine.raft.electionWriteTicks * 1_000_000_000 / machine.configuration.ticksPerSecond
    return machine.now > since + patienceNanoseconds + UInt64(writes) ? .failed : nil
  }
}
