import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
import MartletRaft
package import MartletStorage

/// Why a running member must be repaired.
package enum RepairCause: Sendable, CustomStringConvertible {
  case store(StorageError)
  /// The leader has shown that the log lacks entries that this member had acknowledged.
  case lostEntries
  /// A majority of the members has other data.
  case minority
  /// Damage that the owner has found, for example in the log's files.
  case reported(String)

  package var description: String {
    switch self {
    case .store(let error): "\(error)"
    case .lostEntries:
      "the log lacks entries that this member had acknowledged; its data directory was lost or "
        + "replaced by an older copy"
    case .minority: "this member's data differs from that of a majority of the members"
    case .reported(let reason): reason
    }
  }
}

/// The replica's part of a repair. Raft has the rules for votes and acknowledgements.
struct RepairProgress {
  /// The reason to stop, other than damage in the store.
  fileprivate var cause: RepairCause?
  /// The entry that the store must hold durably for the repair to finish.
  fileprivate(set) var target: LogIndex?
  /// Where the last repair since the start has finished.
  fileprivate var finished: (index: LogIndex, revision: Revision)?
  /// Whether the raised CORRUPT alarm for this member is about data that a snapshot has replaced.
  fileprivate var isAlarmObsolete = false
  /// When this member has last proposed to disarm that alarm.
  fileprivate var disarmed: (term: Term, tick: UInt64)?
}

// Begins and finishes repairs; see `REPAIR.md`.
extension ReplicaMachine {
  // MARK: Stopping for a repair

  /// Makes the next turn fail with `ReplicaFailure.needsRepair`.
  package func stopForRepair(_ cause: RepairCause) {
    if repairs.cause == nil { repairs.cause = cause }
  }

  /// The failure with which the replica must stop before it applies or sends anything else; nil when it is healthy.
  @inline(__always)
  var neededRepair: ReplicaFailure? {
    if let error = store.damage.error { return .needsRepair(.store(error), raft.stateForRepair) }
    guard let cause = repairs.cause else { return nil }
    return .needsRepair(cause, raft.stateForRepair)
  }

  /// Withdraws everything that may depend on damaged data. The clients of the dropped responses learn no outcome.
  func stopServing(_ output: inout ReplicaOutput) {
    for queue in replies { _ = queue.take() }
    output.events = []
    output.corruption = context.takeCorruption()
    status.isCorrupt = true
    status.readsAreLocal = false
    // This message depends on no data, and saves the others an election timeout.
    if raft.role == .leader, let next = transferCandidate {
      output.messages = [
        RaftMessage(.timeoutNow, from: configuration.memberID, to: next, term: raft.term)
      ]
    }
    raft.stepDown()
    (status.role, status.leader) = (.follower, .none)
    updateLeaseLeadership()
  }

  /// Handles a new CORRUPT alarm that names this member.
  func noteOwnAlarm(_ report: Etcdserverpb.CorruptionReport?) {
    guard raft.repairStatus == nil, let report else { return }
    if let finished = repairs.finished, report.index <= finished.index.rawValue,
      report.revision <= finished.revision.rawValue
    {
      repairs.isAlarmObsolete = true
    } else if report.isByMajority, confState.voters != [configuration.memberID] {
      stopForRepair(.minority)
    }
  }

  /// Called after the installation of a snapshot, which may bring an alarm about the data that it has replaced.
  func noteDataReplaced() {
    repairs.isAlarmObsolete = isCorrupt
  }

  // MARK: During a repair

  /// Decides how far the store must be flushed. Called in each turn, before the flush is scheduled.
  func advanceRepair() {
    guard raft.repairStatus != nil || repairs.isAlarmObsolete else { return }
    let hasAlarm = isCorrupt
    if !hasAlarm { repairs.isAlarmObsolete = false }
    // Without a snapshot the alarms are unknown, and the cluster's writes should not wait for it.
    if hasAlarm || raft.awaitsSnapshot { disarmOwnAlarm(isRaised: hasAlarm) }
    repairs.target = raft.isRepairCaughtUp && !hasAlarm ? repairs.target ?? applied.index : nil
  }

  /// Proposes once in each term, and again after a pause while the alarm is known to be raised.
  private func disarmOwnAlarm(isRaised: Bool) {
    if let last = repairs.disarmed, last.term == raft.term {
      let pause = UInt64(configuration.raft.electionTimeoutTicks)
      guard isRaised, tickCount >= last.tick + pause else { return }
    }
    var request = Etcdserverpb.AlarmRequest()
    request.action = .deactivate
    request.memberID = configuration.memberID.rawValue
    request.alarm = .corrupt
    if propose(.alarm, request.encoded()) { repairs.disarmed = (raft.term, tickCount) }
  }

  func finishRepairIfDue(into output: inout ReplicaOutput) {
    guard let target = repairs.target, retention.stored >= target else { return }
    raft.finishRepair()
    repairs = RepairProgress()
    repairs.finished = (applied.index, store.currentRevision)
    output.hasFinishedRepair = true
  }
}
