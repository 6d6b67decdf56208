import MartletBase
import MartletInjection

/// Chooses the voter that should lead instead of this member, from the peers' priorities, health and links. `LeadershipPolicy` decides
/// whether this member leaves. Times are in ticks.
struct Successors {
  /// A voter's unbroken series of successful health checks.
  private struct Streak {
    var since: UInt64
    var heartbeatResponses: UInt64
  }

  private let ownID: MemberID
  private let ownPriority: Int
  private let timeoutTicks: UInt64
  /// The priorities of the connected peers.
  private var priorities: [MemberID: Int] = [:]
  /// Only voters with a priority have a streak.
  private var streaks: [MemberID: Streak] = [:]
  /// The term, the leader's last index and the time of the previous health check.
  private var lastCheck = (term: Term.zero, index: LogIndex.zero, tick: UInt64(0))
  /// The peers with slow round trips, and the members to which their own are fast.
  private var distantPeers: [MemberID: (near: [MemberID], tick: UInt64)] = [:]

  init(ownID: MemberID, ownPriority: Int, timeoutTicks: UInt64) {
    self.ownID = ownID
    self.ownPriority = ownPriority
    self.timeoutTicks = timeoutTicks
  }

  /// Nil when the connection to the peer is lost.
  mutating func note(priority: Int?, of peer: MemberID) { priorities[peer] = priority }

  mutating func endStreak(of peer: MemberID) { streaks[peer] = nil }

  /// How many of the connected `voters` come before this member, by priority and then by ID.
  func ownRank(among voters: [MemberID]) -> Int {
    voters.count { id in
      priorities[id].map { $0 != ownPriority ? $0 > ownPriority : id < ownID } ?? false
    }
  }

  // MARK: For a leader that must leave

  /// The best of the `voters` that were heard from recently. In this order, it is fit to lead, is healthy and has the highest priority,
  /// has had no recent setback, and has the most complete log.
  func best(
    among voters: [LeadershipFacts.Voter],
    _ backoff: LeadershipBackoff,
    tick: UInt64
  ) -> MemberID? {
    func merit(_ voter: LeadershipFacts.Voter) -> (Int, Int, Int, LogIndex) {
      // A healthy voter has passed the last two checks, and has had at most one setback.
      let isHealthy: Bool =
        voter.isFitToLead && streaks[voter.id].map { $0.since < lastCheck.tick } == true
        && backoff.setbackCount(of: voter.id, tick: tick) <= 1
      let fitness: Int = voter.isFitToLead ? 1 : 0
      let priority: Int = isHealthy ? priorities[voter.id] ?? 0 : 0
      let readiness: Int = backoff.isWaiting(voter.id, tick: tick) ? 0 : 1
      return (fitness, priority, readiness, voter.match)
    }
    return voters.filter { $0.id != ownID && $0.isRecentlyActive }.max { merit($0) < merit($1) }?.id
  }

  // MARK: By priority

  /// Checks the health of the voters that have a priority, if that is due. Returns the one with the highest priority above this member's
  /// that has been healthy for its whole back-off period.
  mutating func checkPreferred(_ facts: LeadershipFacts, _ backoff: LeadershipBackoff) -> MemberID?
  {
    let tick: UInt64 = facts.tick
    // Checks are half an election timeout apart. A voter that lags by more could not finish a transfer in time.
    guard tick % max(1, timeoutTicks / 2) == 0 else { return nil }
    let previous: [MemberID: Streak] = lastCheck.term == facts.term ? streaks : [:]
    let goal: LogIndex = lastCheck.index
    streaks = [:]
    lastCheck = (facts.term, facts.lastIndex, tick)
    var best = (id: MemberID?.none, priority: ownPriority)
    for voter in facts.voters where voter.isFitToLead && voter.match >= goal {
      guard let priority = priorities[voter.id], priority > 0 else { continue }
      // A silent voter keeps its counter, so its streak restarts at every check.
      let streak: Streak? = previous[voter.id]
      let isAlive: Bool = streak?.heartbeatResponses ?? .max < voter.heartbeatResponses
      let since: UInt64 = isAlive ? streak?.since ?? tick : tick
      streaks[voter.id] = Streak(since: since, heartbeatResponses: voter.heartbeatResponses)
      if priority > best.priority, tick - since >= backoff.waitTicks(of: voter.id, tick: tick) {
        best = (voter.id, priority)
      }
    }
    return best.id
  }

  // MARK: By links

  mutating func noteDistant(_ peer: MemberID, near: [MemberID], tick: UInt64) {
    // The reports of one round of probes arrive within an election timeout.
    distantPeers = distantPeers.filter { $0.value.tick + 2 * timeoutTicks > tick }
    distantPeers[peer] = (near, tick)
  }

  /// A voter with fast links to a quorum and at least this member's priority, if this member's links to every quorum were slow at the
  /// last `noteDistant`. A leader never lags behind a slow link, since it is the most advanced member, but every write waits for it.
  func nearer(among voters: [LeadershipFacts.Voter]) -> MemberID? {
    let quorum: Int = voters.count / 2 + 1
    guard voters.count(where: { distantPeers[$0.id] == nil }) < quorum else { return nil }
    return voters.first { voter in
      guard voter.isFitToLead, let near = distantPeers[voter.id]?.near,
        let priority = priorities[voter.id],
        priority >= ownPriority || InjectedBug.linksOverridePriority.isOn
      else { return false }
      return voters.count { $0.id == voter.id || near.contains($0.id) } >= quorum
    }?.id
  }
}
