import DequeModule
package import MartletBase
import MartletInjection

/// One member's part in the consensus: a value that takes messages, ticks and proposals, and gives
/// back a `Ready` that says what to write, send and apply.
///
/// It is complete in the sense of Ongaro's dissertation: elections with pre-vote and leader leases
/// (6.2, 9.6), log compaction (5), membership changes of one member at a time, with learners (4),
/// leadership transfer (3.10), read indexes (6.4), and pipelined, batched replication (10.2).
///
/// It does no I/O and owns no clock, thread or source of randomness. One owner calls it, one call at
/// a time; the same calls after the same seed give the same results. After any calls the owner looks
/// at `hasReady` and does what `ready()` returns. It need not wait for the disk before it goes on:
/// steps, ticks and further Readys may come while writes are under way, as long as the writes keep
/// their order (see `Ready` for the rules).
///
/// Nothing that a peer sends crashes the node or makes it keep more than its limits; `step` throws for
/// impossible messages or ignores them. Calls by which the owner breaks the rules trap.
///
/// It is not copyable, since a copy would be a second member with the same ID.
package struct RaftNode: ~Copyable, Sendable {
  // Constants. With `let`, Swift 6.2 rejects the mutating calls in the initializer.
  package private(set) var configuration: RaftConfiguration
  package private(set) var id: MemberID
  /// Always nil. Swift passes a value that contains an existential in place. Otherwise it would copy the whole node to the stack
  /// for each read of a computed property, twenty times for a put.
  private var passedInPlace: (any Sendable)?

  // The state that all members have in Figure 2 of the Raft paper, persistent and volatile.
  package internal(set) var term: Term
  package internal(set) var vote: MemberID
  package internal(set) var role: Role = .follower
  /// The leader of `term` as far as known; `.none` otherwise.
  package internal(set) var leader: MemberID = .none
  var log: RaftLog
  var peers: Peers

  // Time, in ticks.
  var random: SeededGenerator
  var electionElapsed = 0
  var heartbeatElapsed = 0
  var electionTimeout = 0
  /// How long a write to the log usually takes, as the owner has measured it; 0 on a disk that is faster than a tick.
  package var writeTicks = 0
  /// Whether this member stands in an election or has supported a candidate, and has not heard of a result.
  var awaitsElection = false

  // State of a candidate, or of a follower that is about to become one.
  var votes: [(voter: MemberID, granted: Bool)] = []
  var ownVote = OwnVote.none
  /// At a pre-candidate whose candidacy in `term` has timed out: the votes that it had by then.
  var suspendedVotes: [(voter: MemberID, granted: Bool)] = []
  /// Whether the leader has asked this member to take over and the campaign has yet to start.
  var takeoverDue = false
  /// Whether the owner lets this member campaign and take over. It must not while its disk hangs: a
  /// vote for itself could not become durable, and a term that nobody can win disturbs the others.
  package var mayLead = true
  /// Whether this member tells its leader that it should not be chosen as the successor.
  package var declinesLeadership = false
  /// See `RaftNode+Failover.swift` for these three.
  var failover: Failover?
  var ignoredPreVote: IgnoredPreVote?
  var firstTimeout = FirstTimeout.full

  // State of a leader.
  /// The member to which leadership is being transferred; `.none` when there is no transfer.
  package internal(set) var transferee: MemberID = .none
  /// The `context` of the transfer's `timeoutNow` message.
  var transferContext: UInt64 = 0
  /// The last entry of the log that changes the membership and may not be applied yet.
  var pendingConfiguration: LogIndex = .zero
  /// The entry whose commit ends the leadership of a member that is no longer a voter; zero otherwise.
  var retirement: LogIndex = .zero
  /// Whether the owner is about to stop, and the log must not grow by proposals any more.
  package var isClosed = false
  /// The total size of the entries that are not committed, in bytes.
  package internal(set) var uncommittedBytes = 0
  /// Whether appends are due: there are new entries, a new commit index, or a peer to probe.
  var appendsDue = false
  /// Requests for a read index that wait for the next round of heartbeats, and the rounds under way.
  var readsWaiting: [ReadRequest] = []
  var readRounds: Deque<ReadRound> = []
  /// The number of the newest round. It never falls, so that a late answer from an earlier leadership
  /// confirms nothing.
  var lastReadRound: UInt64 = 0

  // Snapshots.
  /// Whether a peer waits for a snapshot and there is none that fits the log.
  var isSnapshotMissing = false
  /// The newest snapshot that the owner can send to a peer.
  var snapshot: LogMark?
  /// The snapshot that the next Ready has to install.
  package internal(set) var snapshotToInstall: LogMark?
  /// The snapshot whose installation has not been reported.
  var installing: LogMark?
  /// See `RestoredState.awaitsSnapshot`.
  package internal(set) var awaitsSnapshot: Bool

  /// Set from the start of a repair until the owner finishes it.
  var repair: Repair?
  /// Whether a leader has shown that the log lacks entries that this member had acknowledged. The owner must stop the
  /// node without sending anything more, and repair the member.
  package internal(set) var hasLostEntries = false
  /// Set once a leader has contradicted the committed entries. The member then joins no quorum any more.
  package internal(set) var divergence: Divergence?
  /// The term that this node has led, unless it has followed another leader since. The log has every entry of that term.
  var ledTerm = Term.zero

  // For the next Ready.
  var messages: [RaftMessage] = []
  var messagesAfterPersist: [RaftMessage] = []
  var readStates: [ReadState] = []
  var sequence: UInt64 = 0
  var handedHardState: HardState
  var handedSoftState = SoftState(leader: .none, role: .follower)

  /// How far a candidate's vote for itself is written. It counts only when it is durable.
  enum OwnVote: Sendable, Hashable {
    case none
    case cast
    /// Being written, with the Ready of this number.
    case handedOut(UInt64)
  }

  /// The state of the first election timeout after the start.
  enum FirstTimeout: Sendable, Hashable {
    case full
    case advanced
    case over
  }

  /// Creates a follower from durable state. `seed` decides the election timeouts; it must differ among
  /// members and from start to start.
  package init(
    configuration: RaftConfiguration,
    restored: RestoredState,
    seed: UInt64
  ) throws(RestoreError) {
    do { try configuration.check() } catch { throw .configuration(error) }
    try Self.check(restored)
    self.init(checked: configuration, restored, seed: seed)
  }

  private init(checked configuration: RaftConfiguration, _ restored: RestoredState, seed: UInt64) {
    self.configuration = configuration
    id = configuration.id
    random = SeededGenerator(seed: seed)
    // What is applied or compacted was committed, though the last hard state may not say so.
    let recorded: LogIndex = InjectedBug.commitForgotten.isOn ? .zero : restored.hardState.commit
    let committed = max(recorded, restored.applied, restored.snapshotIndex)
    log = RaftLog(
      offset: restored.snapshotIndex,
      offsetTerm: restored.snapshotTerm,
      entries: restored.entries,
      committed: committed,
      applied: restored.applied
    )
    term = restored.hardState.term
    vote = InjectedBug.lostVote.isOn ? .none : restored.hardState.vote
    awaitsSnapshot = restored.awaitsSnapshot
    divergence = restored.divergence
    handedHardState = restored.hardState
    peers = Peers(restored.confState, next: log.lastIndex + 1)
    if let appliedTerm = log.term(at: restored.applied), restored.applied > .zero {
      snapshot = LogMark(
        index: restored.applied,
        term: appliedTerm,
        confState: restored.confState
      )
    }
    drawElectionTimeout()
    if let state = restored.repair { beginRepair(state) }
  }

  private static func check(_ restored: RestoredState) throws(RestoreError) {
    if !restored.confState.isValid { throw .membership }
    var index = restored.snapshotIndex.rawValue
    var term = restored.snapshotTerm
    if index > RaftMessage.numberMax || term.rawValue > RaftMessage.numberMax { throw .entries }
    for entry in restored.entries {
      index += 1
      if entry.index.rawValue != index || entry.term < term { throw .entries }
      term = entry.term
    }
    if term > restored.hardState.term || restored.hardState.term.rawValue > RaftMessage.numberMax {
      throw .entries
    }
    if case .bounded(let lost, _) = restored.repair, lost.rawValue >= RaftMessage.numberMax {
      throw .entries
    }
    if restored.hardState.commit.rawValue > index { throw .commit }
    if restored.awaitsSnapshot, index > 0 || !restored.confState.voters.isEmpty {
      throw .membership
    }
    if restored.applied < restored.snapshotIndex || restored.applied.rawValue > index {
      throw .applied
    }
  }
}

// Changes of role
extension RaftNode {
  mutating func drawElectionTimeout() {
    electionTimeout =
      configuration.electionTimeoutTicks
      + Int.random(in: 0..<configuration.electionTimeoutTicks, using: &random)
  }

  /// Enters `term`, or starts anew in it, without a leader and with nothing known of peers.
  mutating func reset(term new: Term) {
    if new != term {
      term = new
      vote = .none
    }
    leader = .none
    electionElapsed = 0
    heartbeatElapsed = 0
    drawElectionTimeout()
    votes.removeAll()
    suspendedVotes.removeAll()
    ownVote = .none
    awaitsElection = false
    takeoverDue = false
    failover = nil
    ignoredPreVote = nil
    firstTimeout = .over
    transferee = .none
    pendingConfiguration = .zero
    retirement = .zero
    uncommittedBytes = 0
    appendsDue = false
    readsWaiting = []
    readRounds = []
    for position in peers.progress.indices {
      let known = peers.progress[position]
      let isSelf = known.id == id
      var fresh = Progress(known.id, match: isSelf ? log.durable : .zero, next: log.lastIndex + 1)
      fresh.isLearner = known.isLearner
      fresh.isRecentlyActive = isSelf
      peers.progress[position] = fresh
    }
  }

  mutating func becomeFollower(term: Term, leader: MemberID) {
    reset(term: term)
    role = .follower
    self.leader = leader
    if leader != .none { ledTerm = .zero }
  }

  /// Stops leading or campaigning, without a new term: for an owner whose disk does not answer. The
  /// others elect a new leader once they miss the heartbeats. Does nothing to a follower.
  package mutating func stepDown() {
    if role != .follower { becomeFollower(term: term, leader: .none) }
  }
}

// Time
extension RaftNode {
  /// Advances the node's time by one tick.
  package mutating func tick() {
    if role == .leader { tickLeader() } else { tickFollower() }
    assertInvariants()
  }

  /// The time that the disks add to an election. The candidate's vote and then the voters' become durable, each with two syncs.
  package var electionWriteTicks: Int { 4 * writeTicks }

  /// How long a member that does not lead waits before it campaigns. A new election would void one that only waits for slow
  /// disks. The added time varies like the timeout itself, because candidates that start within one write split the vote.
  private var campaignTimeout: Int {
    guard awaitsElection else { return electionTimeout }
    return electionTimeout + electionWriteTicks * electionTimeout
      / configuration.electionTimeoutTicks
  }

  private mutating func tickFollower() {
    electionElapsed += 1
    requestConfirmationIfDue()
    tickFailover()
    guard electionElapsed >= campaignTimeout else { return }
    if isPromotable {
      electionElapsed = 0
      // It may not campaign now, as with a hung disk. Its clients must still find out that it is cut off.
      leader = .none
      campaign()
    } else if !peers.isVoter(id) || divergence != nil {
      // Such a member never campaigns, but its clients must find out that it is cut off.
      leader = .none
    }
  }

  private mutating func tickLeader() {
    electionElapsed += 1
    heartbeatElapsed += 1
    if electionElapsed >= configuration.electionTimeoutTicks {
      electionElapsed = 0
      // A transfer that takes longer than an election is given up.
      transferee = .none
      if configuration.checkQuorum, !checkQuorum() { return }
      if let remainingVoter { transferLeadership(to: remainingVoter) }
    }
    if heartbeatElapsed >= configuration.heartbeatTimeoutTicks { broadcastHeartbeat() }
  }

  /// Steps down unless messages came from a quorum since the last check; returns whether it still
  /// leads.
  private mutating func checkQuorum() -> Bool {
    guard peers.isQuorumActive() else {
      becomeFollower(term: term, leader: .none)
      return false
    }
    for position in peers.progress.indices {
      peers.progress[position].isRecentlyActive = peers.progress[position].id == id
    }
    return true
  }
}
