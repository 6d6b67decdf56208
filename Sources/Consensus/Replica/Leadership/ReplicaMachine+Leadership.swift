package import MartletBase
import MartletRaft

// Changes of leadership: on request, before a stop, by priority, and because of a hung disk, slow links or a leader that is down.
extension ReplicaMachine {
  /// Begins to transfer leadership to `target`, which then keeps it for a while regardless of priorities. Without a
  /// target, this member gives up its leadership to `transferCandidate`, and declines it for a while.
  ///
  /// Returns the target; nil when this member does not lead or no member can take over.
  /// `status.leader` shows whether the transfer succeeds. It is aborted after an election timeout.
  package func transferLeadership(to target: MemberID? = nil) -> MemberID? {
    guard raft.role == .leader, let successor = target ?? transferCandidate else { return nil }
    if target == nil { preference.abstain(tick: tickCount) }
    raft.transferLeadership(to: successor, context: target == nil ? 0 : RaftMessage.contextChosen)
    return raft.transferee == successor ? successor : nil
  }

  /// The member to which leadership is being transferred; `.none` when there is no transfer.
  package var transferee: MemberID { raft.transferee }

  var transferCandidate: MemberID? {
    preference.successor(of: configuration.memberID, among: raft.progress)
  }

  /// Reports the leader priority that a peer has announced on connecting; nil when the connection is lost.
  package func peer(_ id: MemberID, hasPriority priority: Int?) {
    preference.note(priority: priority, of: id)
    if priority != nil, configuration.advancesFirstTimeout, confState.voters.contains(id) {
      raft.advanceFirstTimeout()
    }
  }

  /// Reports that a peer's process seems to have ended; a false report is safe. Returns whether the peer was the leader, and
  /// this member takes part in an immediate election.
  @discardableResult
  package func peerIsDown(_ id: MemberID) -> Bool {
    preference.note(priority: nil, of: id)
    let rank = preference.rank(of: configuration.memberID, among: confState.voters)
    return raft.reportDown(id, rank: rank)
  }

  /// Reports that the round trips to a peer are slow, while its own to the members in `near` are fast. Returns the target if this
  /// member begins to transfer leadership because of that.
  package func peerIsDistant(_ id: MemberID, near: [MemberID]) -> MemberID? {
    guard raft.role == .leader, raft.transferee == .none else { return nil }
    preference.distantPeers.note(id, near: near, tick: tickCount)
    guard
      let target = preference.nearerVoter(among: raft.progress, term: raft.term, tick: tickCount)
    else { return nil }
    // That also limits the attempts, during which writes wait.
    preference.abstain(tick: tickCount)
    raft.transferLeadership(to: target)
    return target
  }

  /// Called with each tick. A follower says whether it is fit to lead, and a leader hands over if it lags, or to a preferred voter.
  func followPriorities() {
    raft.declinesLeadership =
      status.isCorrupt || !raft.mayLead || logWrites.isDiskFull || flushes.isStoreFull
      || hasFullBacklog || isLagging || preference.isAbstaining(tick: tickCount)
    // A leader confirms the renewals of leases only after it has applied the log.
    if isLagging, raft.transferee == .none, !preference.isAbstaining(tick: tickCount) {
      _ = transferLeadership()
    }
    guard raft.role == .leader, raft.transferee == .none, preference.isCheckDue(tick: tickCount),
      let target = preference.check(
        raft.progress,
        term: raft.term,
        lastIndex: raft.lastIndex,
        tick: tickCount
      )
    else { return }
    raft.transferLeadership(to: target)
  }

  /// Returns the target if a transfer has begun because of priorities since the last call.
  package func takePreferredTransferee() -> MemberID? { preference.takeTransferee() }

  var logState: ReplicaStatus.LogState {
    if logWrites.isDiskFull { return .full }
    if logWrites.hasFailed { return .failing }
    return logWrites.isHung(tick: tickCount) ? .hung : .working
  }

  /// Whether the log's disk hangs; see `DiskPace`. Always false for a member that is alone, since no other could lead
  /// instead.
  package var isDiskStalled: Bool { logWrites.isHung(tick: tickCount) && !isAlone }

  /// Called with each tick. A member whose disk hangs can acknowledge nothing: it transfers leadership,
  /// steps down if that does not work, and does not try to lead until the disk responds.
  func watchDisk() {
    let isStalled = isDiskStalled
    raft.mayLead = !isStalled
    let mustGo: Bool =
      isStalled && (raft.role != .leader || logWrites.stalledTicks > 0 || isReplaceable)
    let ticks = logWrites.countTick(isStalled: mustGo)
    guard mustGo else { return }
    // A transfer begins at the first of these ticks, and has one election timeout.
    let isTransferring =
      ticks == 1
      ? transferLeadership() != nil : ticks - 1 <= configuration.raft.electionTimeoutTicks
    if raft.role != .leader || !isTransferring { raft.stepDown() }
  }

  /// Whether the other voters are a quorum. Otherwise they need this leader's disk anyway, which may be only slow.
  private var isReplaceable: Bool {
    let voters: [Progress] = raft.progress.filter { !$0.isLearner }
    let others: Int = voters.count { $0.id != configuration.memberID && $0.isRecentlyActive }
    return others > voters.count / 2
  }
}
