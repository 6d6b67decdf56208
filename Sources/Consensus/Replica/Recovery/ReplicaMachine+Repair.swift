import MartletBase
import MartletInjection
import MartletInternalProto
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletStorage

// Stops the member for a repair or a divergence, and finishes repairs; see `REPAIR.md`.
extension ReplicaMachine {
  // MARK: Stopping for a repair

  /// Makes the next turn fail with `ReplicaFailure.needsRepair`.
  package func stopForRepair(_ cause: RepairCause) {
    repairs.stop(for: cause)
  }

  /// Lets Raft handle a message, and makes the next turn fail if the message shows that this member must stop.
  func step(_ message: consuming RaftMessage) throws(RaftError) {
    if isFromForeignLeader(message) {
      repairs.foreignLeader = message.from
      throw .secondLeader
    }
    if message.kind == .readIndexResp { message.commit = reads.commit(ofRequest: message.context) }
    do {
      try raft.step(message)
    } catch {
      if raft.hasLostEntries { stopForRepair(.lostEntries) }
      if status.divergence == nil { repairs.note(divergence: raft.divergence) }
      throw error
    }
  }

  /// Nothing is committed without the only voter, so it knows every member that can lead its cluster. Any other leader belongs to
  /// the cluster that grew from an earlier directory of this member. A response would disturb that one.
  private func isFromForeignLeader(_ message: borrowing RaftMessage) -> Bool {
    guard confState.voters.count == 1, confState.voters[0] == configuration.memberID else {
      return false
    }
    let sender: MemberID = message.from
    return [.app, .heartbeat, .snapshot].contains(message.kind)
      && message.to == configuration.memberID
      && sender != .none && tables.members[sender] == nil && !tables.members.isRemoved(sender)
      && raft.unappliedChange == nil && raft.repairStatus == nil
  }

  /// The failure with which the replica must stop before it applies or sends anything else; nil when it is healthy.
  @inline(__always)
  var neededRepair: ReplicaFailure? {
    if let leader = repairs.foreignLeader { return .foundedAgain(leader: leader) }
    if let divergence = repairs.divergence {
      if InjectedBug.divergenceRepaired.isOn { return .injectedRepair(of: divergence) }
      return .diverged(divergence)
    }
    if let error = store.damage.error {
      return error.isDamage ? .needsRepair(.store(error), raft.stateForRepair) : .unreadable(error)
    }
    guard let cause = repairs.cause else { return nil }
    return .needsRepair(cause, raft.stateForRepair)
  }

  /// Withdraws everything that may depend on damaged data. The clients of the dropped responses learn no outcome.
  func stopServing(_ output: inout ReplicaOutput) {
    for queue in replies { _ = queue.take() }
    output.events = []
    output.corruption = context.takeCorruption()
    status.condition = .stopped
    status.readsAreLocal = false
    // This message depends on no data, and saves the others an election timeout.
    if case .stepDown(_, let next?) = reviewLeadership(.damageFound) {
      output.messages = [
        RaftMessage(.timeoutNow, from: configuration.memberID, to: next, term: raft.term)
      ]
    }
    status.role = .follower
    status.leader = .none
    updateLeaseLeadership()
  }

  /// Handles a new CORRUPT alarm that names this member.
  func noteOwnAlarm(_ report: Etcdserverpb.CorruptionReport?) {
    guard raft.repairStatus == nil, status.divergence == nil, let report else { return }
    // The survivor of a forced recovery replays the verdict of the members that it is about to remove.
    let isOnlyVoter = confState.voters == [configuration.memberID] || applied.index < soleVoterIndex
    repairs.noteAlarm(report, isOnlyVoter: isOnlyVoter)
  }

  /// A diverged member raises its alarm, which stops the writes of the other history until an operator has chosen one. Called
  /// with each tick.
  func raiseDivergenceAlarmIfDue() {
    guard status.divergence != nil, repairs.isRaiseDue(term: raft.term, tick: tickCount) else {
      return
    }
    if proposeOwnAlarm(.activate) { repairs.noteRaiseProposed(term: raft.term, tick: tickCount) }
  }

  // MARK: During a repair

  /// Decides how far the store must be flushed. Called in each turn, before the flush is scheduled.
  func advanceRepair() {
    guard raft.repairStatus != nil || repairs.isAlarmObsolete else { return }
    let hasAlarm = isCorrupt
    // Without a snapshot the alarms are unknown, and the cluster's writes should not wait for it.
    if hasAlarm || raft.awaitsSnapshot,
      repairs.isDisarmDue(hasAlarm: hasAlarm, term: raft.term, tick: tickCount),
      proposeOwnAlarm(.deactivate)
    {
      repairs.noteDisarmProposed(term: raft.term, tick: tickCount)
    }
    repairs.advance(applied: applied.index, isCaughtUp: raft.isRepairCaughtUp, hasAlarm: hasAlarm)
  }

  /// Proposes a change of the CORRUPT alarm that names this member. Returns false when that is not possible now.
  private func proposeOwnAlarm(_ action: Etcdserverpb.AlarmRequest.AlarmAction) -> Bool {
    var request = Etcdserverpb.AlarmRequest()
    request.action = action
    request.memberID = configuration.memberID.rawValue
    request.alarm = .corrupt
    return propose(.alarm, request.encoded())
  }

  func finishRepairIfDue(into output: inout ReplicaOutput) {
    guard let target = repairs.target, retention.stored >= target else { return }
    raft.finishRepair()
    repairs.finish(at: applied.index, revision: store.currentRevision)
    output.hasFinishedRepair = true
  }
}
