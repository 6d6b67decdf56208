package import MartletBase
import MartletRaft

/// Decides when a leader leaves, for every cause outside Raft's own rules. Consensus/README.md has the table. Times are in ticks.
package struct LeadershipPolicy {
  /// How long a leader that an operator has chosen ignores priorities and slow links, in election timeouts.
  private static let pinTimeouts: UInt64 = 300
  /// The most transfers before a stop. A damaged member attempts only one.
  private static let stopAttemptsMax: Int = 3

  private let ownID: MemberID
  private let timeoutTicks: UInt64
  private var successors: Successors
  private var backoff: LeadershipBackoff
  private var lastLeader: MemberID = .none
  /// The target of the last transfer that this policy has chosen, until the outcome is known.
  private var attempt: MemberID?
  /// The term for which an operator has chosen this member, and when that choice expires.
  private var pin = (term: Term.zero, until: UInt64(0))
  /// When this leader began its transfer because of a hung disk; nil unless it leads and the disk hangs.
  private var hungTransferTick: UInt64?
  private var stopAttempts: Int = 0

  package init(memberID: MemberID, priority: Int, electionTimeoutTicks: Int) {
    ownID = memberID
    timeoutTicks = UInt64(electionTimeoutTicks)
    successors = Successors(ownID: memberID, ownPriority: priority, timeoutTicks: timeoutTicks)
    backoff = LeadershipBackoff(ownID: memberID, timeoutTicks: timeoutTicks)
  }

  // MARK: Decisions

  /// The caller must carry out the decision before the next call.
  package mutating func decide(
    _ event: LeadershipEvent,
    _ facts: LeadershipFacts
  ) -> LeadershipDecision {
    if facts.role != .leader || !facts.isDiskHung { hungTransferTick = nil }
    guard facts.role != .follower else { return .stay }
    if facts.role == .leader { endAttempt(unlessTargetIs: facts.transferee, tick: facts.tick) }
    if let decision = leaveForFailure(event, facts) { return decision }
    guard facts.role == .leader else { return .stay }
    if let decision = leaveOnRequest(event, facts) { return decision }
    guard facts.transferee == .none else { return .stay }
    return leaveForBetterLeader(event, facts)
  }

  /// Whether a follower tells its leader that it is not fit to lead.
  package func declinesLeadership(_ facts: LeadershipFacts) -> Bool {
    facts.isCorrupt || facts.isDiskHung || facts.isDiskFull || facts.hasFullBacklog
      || facts.isLagging || backoff.isWaiting(ownID, tick: facts.tick)
  }

  /// This member's place in the order in which `voters` campaign when their leader is down; zero is the first.
  package func failoverRank(among voters: [MemberID]) -> Int { successors.ownRank(among: voters) }

  /// The causes with which a member cannot serve as a leader at all. They also end a candidacy.
  private mutating func leaveForFailure(
    _ event: LeadershipEvent,
    _ facts: LeadershipFacts
  ) -> LeadershipDecision? {
    switch event {
    case .damageFound:
      .stepDown(.damage, nominee: successors.best(among: facts.voters, backoff, tick: facts.tick))
    case .logFailed: .stepDown(.logFailure)
    case .flushFailed where facts.hasFullBacklog && !facts.isAlone: .stepDown(.fullBacklog)
    case .tick where facts.isDiskHung: leaveHungDisk(facts)
    default: nil
    }
  }

  /// A leader attempts one transfer, and steps down if it still leads an election timeout later.
  private mutating func leaveHungDisk(_ facts: LeadershipFacts) -> LeadershipDecision? {
    guard facts.role == .leader else { return .stepDown(.hungDisk) }
    if let start = hungTransferTick {
      return facts.tick - start > timeoutTicks ? .stepDown(.hungDisk) : .stay
    }
    // Unless the other voters are a quorum, they need this disk anyway, and it may be only slow.
    let activeCount: Int = facts.voters.count { $0.id != ownID && $0.isRecentlyActive }
    guard activeCount > facts.voters.count / 2 else { return nil }
    hungTransferTick = facts.tick
    return resign(.hungDisk, among: facts.voters, tick: facts.tick)
  }

  /// Requests replace a transfer in progress, and ignore the back-off.
  private mutating func leaveOnRequest(
    _ event: LeadershipEvent,
    _ facts: LeadershipFacts
  ) -> LeadershipDecision? {
    switch event {
    case .requested(let target):
      return .transfer(to: target, .request)
    case .stopping(let isDamaged):
      stopAttempts += 1
      guard stopAttempts <= (isDamaged ? 1 : Self.stopAttemptsMax) else { return .stay }
      return resign(.stop, among: facts.voters, tick: facts.tick)
    case .podLeaving(let ids):
      return resign(.pod, among: facts.voters.filter { ids.contains($0.id) }, tick: facts.tick)
    default:
      return nil
    }
  }

  /// The causes with which a leader serves worse than another would. It stays if no transfer succeeds.
  private mutating func leaveForBetterLeader(
    _ event: LeadershipEvent,
    _ facts: LeadershipFacts
  ) -> LeadershipDecision {
    let tick: UInt64 = facts.tick
    let isWaiting: Bool = backoff.isWaiting(ownID, tick: tick)
    let isPinned: Bool = pin.term == facts.term && tick < pin.until
    switch event {
    case .portUnreachable:
      // Followers need the leader's port to renew leases, which would expire during the back-off.
      return resign(.unreachablePort, among: facts.voters, tick: tick)
    case .tick where facts.isLagging && !isWaiting:
      // A leader confirms the renewals of leases only after it has applied the log.
      return resign(.lag, among: facts.voters, tick: tick)
    case .peerDistant(let peer, let near):
      successors.noteDistant(peer, near: near, tick: tick)
      guard !isPinned, !isWaiting, let target = successors.nearer(among: facts.voters) else {
        return .stay
      }
      return resign(.slowLinks, to: target, tick: tick)
    case .tick:
      guard let target = successors.checkPreferred(facts, backoff), !isPinned else { return .stay }
      attempt = target
      return .transfer(to: target, .priority)
    default:
      return .stay
    }
  }

  private mutating func resign(
    _ cause: LeadershipDecision.Cause,
    among voters: [LeadershipFacts.Voter],
    tick: UInt64
  ) -> LeadershipDecision {
    guard let target = successors.best(among: voters, backoff, tick: tick) else { return .stay }
    return resign(cause, to: target, tick: tick)
  }

  /// Transfers leadership, and begins this member's back-off.
  private mutating func resign(
    _ cause: LeadershipDecision.Cause,
    to target: MemberID,
    tick: UInt64
  ) -> LeadershipDecision {
    backoff.noteSetback(of: ownID, tick: tick)
    attempt = target
    return .transfer(to: target, cause)
  }

  // MARK: Observations

  /// Notes the priority that a peer has announced; nil when the connection to it is lost.
  package mutating func note(priority: Int?, of peer: MemberID) {
    successors.note(priority: priority, of: peer)
  }

  /// Notes that an operator has chosen this member as the leader of `term`.
  package mutating func noteChosen(for term: Term, tick: UInt64) {
    pin = (term, tick + Self.pinTimeouts * timeoutTicks)
  }

  /// Notes that a member leads. Followers count setbacks too, since one of them leads next.
  package mutating func note(leader: MemberID, tick: UInt64) {
    endAttempt(unlessTargetIs: leader, tick: tick)
    attempt = nil
    if ![.none, ownID, leader].contains(lastLeader) { noteSetback(of: lastLeader, tick: tick) }
    lastLeader = leader
  }

  private mutating func endAttempt(unlessTargetIs id: MemberID, tick: UInt64) {
    guard let target = attempt, target != id else { return }
    attempt = nil
    noteSetback(of: target, tick: tick)
  }

  private mutating func noteSetback(of peer: MemberID, tick: UInt64) {
    backoff.noteSetback(of: peer, tick: tick)
    successors.endStreak(of: peer)
  }
}
