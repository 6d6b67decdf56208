import MartletBase
import MartletMembership
import MartletRaft
import MartletReplica

// Whether a simulated member keeps up, and what it does if not. All watchers require a leader.
extension SimulatedMember {
  private static let ticksPerReview: Int = 4
  /// A member notices within five seconds that it lags or has no leader. The rest is for an election, and a leader that lags too.
  private static let silentTicksMax: Int = 120

  /// An index that a quorum has applied and this member has not, and for how many ticks its watches have waited for it.
  struct Debt {
    let index: LogIndex
    var ticks: Int = 0
  }

  var readiness: Readiness {
    var facts = Readiness.Facts()
    facts.isDamaged = machine.status.isCorrupt
    facts.isStopping = isStopping
    facts.hasLeader = machine.status.leader != .none
    facts.isLeaderless = progress.isLeaderless
    facts.isLagging = progress.isLagging
    return Readiness(facts)
  }

  var takesWatches: Bool { !progress.isLagging && !progress.isLeaderless }

  /// Called with each tick.
  func followProgress() throws {
    ticksSinceReview += 1
    if ticksSinceReview == Self.ticksPerReview {
      ticksSinceReview = 0
      reviewProgress()
    }
    try checkWatchesAreServed()
  }

  private func reviewProgress() {
    let status: ReplicaStatus = machine.status
    let seen = ProgressMonitor.Observation(
      applied: status.applied,
      hasLeader: status.leader != .none,
      hasLogFailed: status.logState.hasFailed
    )
    progress.review(seen, isVoter: { machine.members[$0]?.isLearner == false }, now: machine.now)
    machine.isLagging = progress.isLagging || simulation.settling?.has(.lag, node) == true
    if progress.isLagging != (laggingSince != nil) {
      simulation.note(progress.isLagging ? "lags" : "keeps up", node, status.applied.rawValue)
      simulation.count(progress.isLagging ? .laggingMembers : .recoveredMembers)
      laggingSince = progress.isLagging ? simulation.now : nil
    }
    if !takesWatches { watches.endAll() }
  }

  /// While a quorum makes progress, each watch gets its events or an error.
  private func checkWatchesAreServed() throws(Violation) {
    guard watches.isWatched, isServing, !node.hasSecondHistory else {
      debt = nil
      return
    }
    let applied: LogIndex = machine.status.applied
    let reached: LogIndex = simulation.quorumApplied
    if let owed = debt, applied < min(owed.index, reached) {
      debt?.ticks += 1
      guard owed.ticks >= Self.silentTicksMax else { return }
      throw Violation(
        .silentWatch,
        "\(node.name) keeps its watches at \(applied), although a quorum has long applied \(owed.index)"
      )
    }
    debt = applied < reached ? Debt(index: reached) : nil
  }
}

extension Simulation {
  /// The highest index that a quorum of running voters has applied.
  fileprivate var quorumApplied: LogIndex {
    let voters: [MemberID] = oracle.membership.voters
    let indexes: [LogIndex] = nodes.filter { voters.contains($0.id) && !$0.hasSecondHistory }
      .compactMap(\.member?.machine.status.applied).sorted(by: >)
    return indexes.count > voters.count / 2 ? indexes[voters.count / 2] : .zero
  }
}
