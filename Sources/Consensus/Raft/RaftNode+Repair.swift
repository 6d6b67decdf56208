import MartletBase
import MartletInjection

/// A repair in progress.
struct Repair: Sendable {
  /// Unknown until the second confirmation of rule 4.
  fileprivate var state: RepairState
  /// The context of the read index requests that ask for confirmations.
  fileprivate let nonce: UInt64
  /// The term of the first confirmation.
  fileprivate var confirmedTerm: Term?
  /// The last candidate that the floor has rejected since this member heard from a leader.
  var rejected: (candidate: MemberID, last: LogPosition)?
}

// The rules for a member that has lost its files. `REPAIR.md` in the replica has their numbers and the argument.
extension RaftNode {
  mutating func beginRepair(_ state: RepairState) {
    repair = Repair(state: state, nonce: UInt64.random(in: 1 ... .max, using: &random))
    if case .bounded(let lost, _) = state, !InjectedBug.repairKeepsTerm.isOn { leave(lost) }
  }

  /// Rule 1.
  private mutating func leave(_ lost: Term) {
    if term <= lost { becomeFollower(term: lost.next, leader: .none) }
  }

  /// Campaigns at once, because a member under repair has ended this leader's term only to reset its progress.
  mutating func resumeLeadership() {
    takeoverDue = true
    takeOverIfDue()
  }

  /// Whether a log that ends at `last` has every committed entry that this member may have acknowledged and lost.
  private func reachesFloor(_ last: LogPosition) -> Bool {
    switch repair?.state {
    case nil: true
    case .unknown: InjectedBug.repairUnconfirmed.isOn
    case .bounded(_, let floor): last >= floor || InjectedBug.repairVotesEmpty.isOn
    }
  }

  /// Rule 2.
  mutating func repairAllowsVote(for request: borrowing RaftMessage) -> Bool {
    let last = LogPosition(term: request.logTerm, index: request.index)
    if reachesFloor(request.hasWholeTerm ? LogPosition(endOf: last.term) : last) { return true }
    repair?.rejected = (request.from, last)
    return false
  }

  /// Rule 3.
  var repairAllowsCampaign: Bool { reachesFloor(lastPosition) }

  /// Whether this member must not respond to leaders and candidates (rule 4).
  var awaitsConfirmation: Bool {
    if case .unknown = repair?.state { true } else { false }
  }

  /// Called with each tick of a follower.
  mutating func requestConfirmationIfDue() {
    if let repair, repair.state == .unknown { requestReadIndex(repair.nonce) }
  }

  /// Returns whether the leader's response to a read index request belongs to the repair (rule 4).
  mutating func takeConfirmation(_ response: borrowing RaftMessage) -> Bool {
    guard let current = repair, response.context == current.nonce else { return false }
    guard current.state == .unknown else { return true }
    if let lost = current.confirmedTerm {
      repair?.state = RepairState(term: lost, last: nil)
      if vote == .none { vote = leader }
    } else {
      repair?.confirmedTerm = term
      leave(term)
    }
    return true
  }

  /// Whether a repair is in progress and can finish once the applied entries are durable in the state machine (rule 5).
  package var isRepairCaughtUp: Bool {
    guard case .bounded(let lost, _) = repair?.state, let applied = log.term(at: log.applied) else {
      return false
    }
    return applied > lost
  }

  package mutating func finishRepair() {
    repair = nil
  }

  /// Nil unless a repair is in progress.
  package var repairStatus: RepairStatus? {
    guard let repair else { return nil }
    guard case .bounded(_, let floor) = repair.state else { return .awaitingConfirmation }
    if leader != .none, electionElapsed < configuration.electionTimeoutTicks {
      return awaitsSnapshot ? .awaitingSnapshot(leader: leader) : .catchingUp(leader: leader)
    }
    guard let (candidate, last) = repair.rejected else { return .awaitingLeader }
    return .rejectingCandidate(candidate, last: last, floor: floor)
  }

  /// The state for a repair that begins now. No message of this node may be sent afterwards.
  package var stateForRepair: RepairState {
    if hasLostEntries { return .unknown }
    // Only this leader could have committed the later entries of its term.
    let isTailUncommitted = role == .leader && log.term(at: log.committed) == term
    let last = isTailUncommitted ? LogPosition(term: term, index: log.committed) : lastPosition
    return RepairState(term: term, last: last).merged(with: repair?.state)
  }
}
