package import MartletBase
import MartletRaft

// Gives `LeadershipPolicy` its facts, and carries out its decisions.
extension ReplicaMachine {
  /// Decides whether this member gives up its leadership, and begins to do so. `LeadershipTransfer` follows a transfer to its outcome.
  /// Returns `.stay` for a requested transfer that Raft refuses.
  @discardableResult
  package func reviewLeadership(_ event: LeadershipEvent) -> LeadershipDecision {
    let facts: LeadershipFacts = leadershipFacts
    let decision: LeadershipDecision = leadership.decide(event, facts)
    if case .tick = event {
      raft.mayLead = !facts.isDiskHung
      raft.declinesLeadership = leadership.declinesLeadership(facts)
    }
    switch decision {
    case .stay: break
    case .stepDown: raft.stepDown()
    case .transfer(let target, let cause):
      let context: UInt64 = cause == .request ? RaftMessage.contextChosen : 0
      raft.transferLeadership(to: target, context: context)
      guard raft.transferee == target else { return .stay }
    }
    return decision
  }

  private var leadershipFacts: LeadershipFacts {
    var facts = LeadershipFacts()
    facts.tick = tickCount
    facts.role = raft.role
    facts.term = raft.term
    facts.lastIndex = raft.lastIndex
    facts.transferee = raft.transferee
    facts.isAlone = isAlone
    facts.isDiskHung = isDiskStalled
    facts.isDiskFull = logWrites.isDiskFull || flushes.isStoreFull
    facts.hasFullBacklog = hasFullBacklog
    facts.isLagging = isLagging
    facts.isCorrupt = status.isCorrupt
    facts.voters = raft.progress.compactMap { progress in
      guard !progress.isLearner else { return nil }
      var voter = LeadershipFacts.Voter(progress.id)
      voter.match = progress.match
      voter.isFitToLead = progress.isFitToLead
      voter.isRecentlyActive = progress.isRecentlyActive
      voter.heartbeatResponses = progress.heartbeatResponses
      return voter
    }
    return facts
  }

  /// The member to which leadership is being transferred; `.none` when there is no transfer.
  package var transferee: MemberID { raft.transferee }

  /// Reports the leader priority that a peer has announced on connecting; nil when the connection is lost.
  package func peer(_ id: MemberID, hasPriority priority: Int?) {
    leadership.note(priority: priority, of: id)
    if priority != nil, configuration.advancesFirstTimeout, confState.voters.contains(id) {
      raft.advanceFirstTimeout()
    }
  }

  /// Reports that a peer's process seems to have ended; a false report is safe. Returns whether the peer was the leader, and
  /// this member takes part in an immediate election.
  @discardableResult
  package func peerIsDown(_ id: MemberID) -> Bool {
    leadership.note(priority: nil, of: id)
    return raft.reportDown(id, rank: leadership.failoverRank(among: confState.voters))
  }

  var logState: ReplicaStatus.LogState {
    if logWrites.isDiskFull { return .full }
    if logWrites.hasFailed { return .failing }
    return logWrites.isHung(tick: tickCount) ? .hung : .working
  }

  /// Whether the log's disk hangs; see `DiskPace`. Always false for a member that is alone, since no other could lead
  /// instead.
  package var isDiskStalled: Bool { logWrites.isHung(tick: tickCount) && !isAlone }
}
