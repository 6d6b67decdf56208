package import MartletBase

/// An election that begins before the election timeout, because the leader was reported down.
struct Failover: Sendable {
  struct Candidate: Sendable {
    var id: MemberID
    var last: LogPosition

    /// A total order, so that of two simultaneous candidates exactly one withdraws.
    func precedes(_ other: Candidate) -> Bool {
      last != other.last ? last > other.last : id < other.id
    }
  }

  /// The ticks until this member starts its pre-vote.
  fileprivate var waitTicks: Int
  /// The best candidate so far that this member supports, which may be itself.
  fileprivate var favorite: Candidate?
}

/// A pre-vote request that was ignored because this member still had a leader.
struct IgnoredPreVote: Sendable {
  var request: RaftMessage
  /// An older request may come from a member that has given up since.
  var remainingTicks = 2
}

// Elections without waiting for the election timeout.
//
// A follower normally ignores candidates for an election timeout after it has heard from its leader (`isDisruptive`). When the
// leader is reported down, the follower drops that promise. The report may be false, for example because a firewall rejects
// the connections of a running leader. That is safe, because the promise only prevents needless elections. A leadership
// transfer and a restart of the follower override it too, and no guarantee depends on it:
//
// - Log: the rules for votes and commits are unchanged, and do not depend on time.
// - Reads: a quorum confirms the leader for each read index, after the read has begun. There are no lease-based reads.
// - Lease renewals: the TTL counts from a moment before such a confirmation. Any later leader is elected after that
//   moment, and restarts the TTL when it takes over, however early that is. Expiry needs a commit, which a deposed leader
//   cannot get.
// - Repair: its rules use terms, log positions and read indexes, and apply to these votes as to any other.
//
// The simulator sends false reports, and `InjectedBug.readsTrustPromise` shows that it would find a dependency.
//
// The election always begins with a pre-vote, even if `RaftConfiguration.preVote` is off. A leader is therefore deposed only if
// a quorum has lost it. The election timer keeps running, so a failover that does not succeed delays nothing.
extension RaftNode {
  /// Reports that a peer's process seems to have ended. Returns whether that starts a failover, which it does at a voter that
  /// follows this peer.
  ///
  /// `rank` staggers the voters: the one with rank 0 starts its pre-vote at once, and each further rank waits one more tick.
  @discardableResult
  package mutating func reportDown(_ peer: MemberID, rank: Int) -> Bool {
    guard role == .follower, leader != .none, leader == peer, peers.isVoter(id) else {
      return false
    }
    leader = .none
    // The first tick may come at any moment, so it does not count.
    failover = Failover(waitTicks: rank > 0 ? rank + 1 : 0)
    // The candidate may have noticed the failure a moment earlier. To Raft, its request has merely been delayed.
    if let request = ignoredPreVote.take()?.request, request.term > term { stepVote(request) }
    if rank <= 0 { startFailoverCampaign() }
    return true
  }

  /// Called with each tick of a member that does not lead.
  mutating func tickFailover() {
    ignoredPreVote?.remainingTicks -= 1
    if ignoredPreVote?.remainingTicks == 0 { ignoredPreVote = nil }
    if electionElapsed >= electionTimeout { failover = nil }
    guard let current = failover else { return }
    if role == .preCandidate {
      // Voters that have not noticed the failure ignore requests until their promise expires.
      requestVotes(.preVote, term: term.next, transfer: false)
    } else if current.waitTicks > 1 {
      failover?.waitTicks -= 1
    } else {
      startFailoverCampaign()
    }
  }

  /// Starts the pre-vote, unless this member supports a candidate already.
  private mutating func startFailoverCampaign() {
    guard let current = failover, current.favorite == nil, mayCampaign else { return }
    let own = Failover.Candidate(id: id, last: lastPosition)
    failover?.favorite = own
    requestPreVotes()
  }

  /// Keeps the votes of a failover from splitting. Returns whether to respond to a pre-vote request, which Raft's rules
  /// would grant or reject.
  mutating func arbitrate(_ request: borrowing RaftMessage, isGranted: Bool) -> Bool {
    guard let current = failover, request.term > term, peers.isVoter(request.from) else {
      return true
    }
    guard isGranted else {
      // The candidate's log is behind this member's, so there is no point in waiting for it.
      startFailoverCampaign()
      return true
    }
    let last = LogPosition(term: request.logTerm, index: request.index)
    let candidate = Failover.Candidate(id: request.from, last: last)
    if current.favorite?.precedes(candidate) == true { return false }
    failover?.favorite = candidate
    role = .follower
    votes.removeAll()
    return true
  }

  /// Shortens the first election timeout after the start, as etcd does: two ticks and the random part remain. Does nothing
  /// once the member has had a leader or a candidate.
  package mutating func advanceFirstTimeout() {
    guard firstTimeout == .full else { return }
    firstTimeout = .advanced
    electionElapsed = max(electionElapsed, configuration.electionTimeoutTicks - 2)
  }
}
