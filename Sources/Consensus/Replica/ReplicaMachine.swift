package import MartletAuth
package import MartletBase
import MartletInjection
package import MartletLease
package import MartletMVCC
package import MartletMembership
package import MartletRaft

/// One member as a deterministic state machine: Raft, the store and the member table.
///
/// Its methods are the inputs, and `turn()` returns the work that results. It uses no clock, thread,
/// socket or file: the owner hands in ticks, carries out the `ReplicaOutput` and delivers `replies`. Only
/// one thread at a time may use it.
///
/// The path of a write: `receive` proposes; `turn` hands out the entries to write; `persisted`
/// lets Raft commit; `turn` applies what is committed and fills `replies`.
package final class ReplicaMachine {
  let configuration: ReplicaConfiguration
  var raft: RaftNode
  let store: Store

  /// Whether a turn has reported a `ReplicaFailure`. Later turns do nothing.
  package internal(set) var isBroken = false
  package internal(set) var status = ReplicaStatus()

  /// The owner's clock: nanoseconds since an arbitrary start, never going back. Set it before the
  /// inputs of a turn. Nothing that is replicated depends on it; a leader uses it to decide when leases
  /// expire.
  package var now: UInt64 = 0
  /// The owner's wall clock, set like `now`. It may jump. A leader stamps its entries with it.
  package var wallClock = Timestamp.unknown
  /// The verdict of the owner's `ProgressMonitor`. A member that lags does not lead.
  package var isLagging: Bool = false
  /// Ticks since the start.
  private(set) var tickCount: UInt64 = 0

  // MARK: The stages of a request

  var forwarder: ProposalForwarder
  var stamper = EntryStamper()
  var reads: LinearizableReads
  var logWrites: LogWrites
  var committed: ApplyQueue
  let context: ApplyContext
  let slowEntries: SlowEntries
  var flushes: FlushSchedule
  var retention: LogRetention
  /// While a batch is applied: the messages of the turn so far. See `takeMessagesDuringApply`.
  var messagesBeforeApply: [RaftMessage] = []
  /// Whether a turn is running. Only the closures that a turn calls can see it set.
  var isInTurn = false
  /// How often applying has waited for pairs to be loaded from the disk.
  package internal(set) var coldLoadCount = 0

  // MARK: Replicated state

  package internal(set) var tables: ReplicatedTables
  var publisher: TablePublisher
  /// The hashes at recent indexes, kept only in a cluster of several members.
  var hashes = HashHistory()
  var sourceSnapshot = SourceSnapshot()

  // MARK: Maintenance without a request

  var leaseMaintenance: LeaseMaintenance
  var levels: LevelNegotiation
  /// The last term in which this member has proposed to raise the revision of a restored cluster.
  var raiseTerm: Term = .zero
  var upkeep: MembershipUpkeep
  var repairs: RepairProgress
  /// The commit index at the start if this member is the only voter there, as after a forced recovery; otherwise zero.
  let soleVoterIndex: LogIndex
  var leadership: LeadershipPolicy
  var compactions = PendingCompactions()
  var space = SpaceState()
  /// Nil when automatic compaction is disabled.
  var compactionPolicy: CompactionPolicy?
  /// See `followSettings`, and the version of the settings at its last call.
  var spaceRules: ((SettingTable) -> SpaceRules)?
  var spaceRulesVersion: UInt64 = 0
  /// The configuration's limits, or less for a small quota.
  var unflushedBytesMax: (memtable: Int, backlog: Int)

  /// Starts from the contents of the store and the log: `restored` is the log's content with the store's
  /// applied index, `appliedTerm` the term of the entry there, and `tables` the state beside the store
  /// as of that entry. `seed` decides Raft's random timeouts; it must differ from start to start. Throws
  /// when the restored state is inconsistent.
  package init(
    _ configuration: ReplicaConfiguration,
    store: Store,
    tables: ReplicatedTables,
    restored: RestoredState,
    appliedTerm: Term,
    seed: UInt64
  ) throws(RestoreError) {
    self.configuration = configuration
    self.store = store
    self.tables = tables
    publisher = TablePublisher(tables)
    let mark = LogMark(index: restored.applied, term: appliedTerm, confState: restored.confState)
    committed = ApplyQueue(after: mark)
    logWrites = LogWrites(electionTimeoutTicks: configuration.raft.electionTimeoutTicks)
    context = ApplyContext(loopCount: configuration.loopCount)
    slowEntries = SlowEntries(
      store: store,
      leases: tables.leases,
      context: context,
      epoch: configuration.epoch
    )
    flushes = FlushSchedule(stored: tables, at: restored.applied)
    retention = LogRetention(stored: restored.applied, configuration)
    raft = try RaftNode(configuration: configuration.raft, restored: restored, seed: seed)
    forwarder = ProposalForwarder(
      memberID: configuration.memberID,
      epoch: configuration.epoch,
      heldBytesMax: configuration.heldProposalBytesMax
    )
    leaseMaintenance = LeaseMaintenance(tables.leases, configuration)
    levels = LevelNegotiation(configuration)
    upkeep = MembershipUpkeep(electionTimeoutTicks: configuration.raft.electionTimeoutTicks)
    repairs = RepairProgress(electionTimeoutTicks: configuration.raft.electionTimeoutTicks)
    let commit: LogIndex = restored.hardState.commit
    let voters = Recovery.membership(through: commit, from: tables.members, restored).state.voters
    soleVoterIndex = voters == [configuration.memberID] ? commit : .zero
    leadership = LeadershipPolicy(
      memberID: configuration.memberID,
      priority: configuration.leaderPriority,
      electionTimeoutTicks: configuration.raft.electionTimeoutTicks
    )
    reads = LinearizableReads(firstNumber: seed)
    compactionPolicy = configuration.compaction.map { CompactionPolicy($0) }
    space.prefixPolicy = .init(SpaceRules(quotaBytes: nil, compaction: configuration.compaction))
    unflushedBytesMax = (configuration.memtableBytesMax, configuration.storageBacklogBytesMax)
    status.applied = restored.applied
    if let divergence = restored.divergence {
      status.condition = .diverged(divergence)
    } else if let repair = raft.repairStatus {
      status.condition = .repairing(repair)
    }
    if confState.voters == [configuration.memberID] { raft.campaign() }
  }

  // MARK: State and observers

  package var members: MemberTable { tables.members }
  package var auth: AuthState { tables.auth }
  package var alarms: AlarmTable { tables.alarms }
  package var leases: LeaseRegistry { tables.leases }
  /// The last applied entry.
  var applied: LogMark { committed.applied }
  /// The membership in force.
  package var confState: ConfState { committed.applied.confState }
  /// The store's newest revision.
  package var revision: Revision { store.currentRevision }
  /// The end of the log.
  package var lastPosition: LogPosition { raft.lastPosition }
  /// Responses by event loop. Take them after each `turn`.
  package var replies: [ReplyQueue] { context.replies }

  /// Called with the tables when an entry has changed one of them, while the batch with the entry is still
  /// open. So a reader of that batch's keys finds the permissions of the same moment, or newer ones.
  package var tablesChanged: (ReplicatedTables) -> Void {
    get { publisher.tablesChanged }
    set { publisher.tablesChanged = newValue }
  }

  /// Called with each log-in that is applied, and the auth revision at that entry, before its response.
  package var loggedIn: (_ logIn: LogIn, _ revision: UInt64) -> Void {
    get { publisher.loggedIn }
    set { publisher.loggedIn = newValue }
  }

  /// Called with each entry before it is applied, so that a simulation can check which entries a member
  /// considers committed.
  package var willApply: ((Entry) -> Void)? {
    get { context.willApply }
    set { context.willApply = newValue }
  }

  /// Measures how long entries take to apply; nil when nothing is measured.
  package var meter: ApplyMeter? {
    get { context.meter }
    set { context.meter = newValue }
  }

  // MARK: Inputs

  /// Advances the member's time by one tick; see `ReplicaConfiguration.ticksPerSecond`. Returns the decision about
  /// leadership that the tick has carried out.
  @discardableResult
  package func tick() -> LeadershipDecision {
    checkBetweenTurns()
    tickCount += 1
    let decision: LeadershipDecision = reviewLeadership(.tick)
    raft.tick()
    expireHeld()
    if tickCount % UInt64(configuration.raft.electionTimeoutTicks) == 0 { reviewSent() }
    tickRetention()
    maintainLeases()
    tickMembers()
    raiseDivergenceAlarmIfDue()
    return decision
  }

  /// Handles a message from a peer. Throws for a message that is the peer's fault, and drops it.
  /// Messages of kind `snapshot` go to `receive(_:by:)` instead.
  package func receive(_ message: consuming RaftMessage) throws(RaftError) {
    checkBetweenTurns()
    if message.kind == .snapshot { throw .malformed }
    if message.kind == .propose { return receiveProposals(message) }
    if message.kind == .app {
      // The leader sends the entries again.
      guard hasRoomForEntries else { return }
      space.receivedBytes += message.entries.reduce(0) { $0 + $1.size }
    }
    if message.kind == .timeoutNow, message.context == RaftMessage.contextChosen,
      message.term == raft.term
    {
      leadership.noteChosen(for: raft.term.next, tick: tickCount)
    }
    try step(message)
  }

  /// Requests a linearizable read; `context` comes back in `ReplicaOutput.readyReads`, or in `lostReads`
  /// when no leader has confirmed it for too long. A single-member cluster does not wait for its leader.
  /// Without `awaitsApply`, it comes back as soon as a quorum has confirmed the leader, and the store may be stale.
  package func requestRead(_ context: UInt64, awaitsApply: Bool = true) {
    checkBetweenTurns()
    reads.add(context, tick: tickCount, awaitsApply: awaitsApply)
  }

  /// Reports that messages to a peer may be lost.
  package func peerUnreachable(_ peer: MemberID) {
    raft.reportUnreachable(peer)
  }

  /// Reports that the log has made every write up to `sequence` durable.
  package func persisted(through sequence: UInt64) {
    checkBetweenTurns()
    completeWrites(through: InjectedBug.syncCoversLaterWrites.isOn ? .max : sequence)
  }

  func completeWrites(through sequence: UInt64) {
    raft.persisted(through: logWrites.complete(through: sequence, tick: tickCount))
    raft.writeTicks = logWrites.pace.writeTicks
  }

  /// Reports that the log cannot be written, since the disk is full or fails. This member stops
  /// leading, so that another can.
  package func logFailed(isDiskFull: Bool = false) {
    if InjectedBug.failedSyncCounts.isOn { completeWrites(through: .max) }
    logWrites.hasFailed = true
    logWrites.isDiskFull = isDiskFull
    reviewLeadership(.logFailed)
  }

  /// Reports that the log can be written again.
  package func logRecovered() {
    logWrites.hasFailed = false
    logWrites.isDiskFull = false
  }

  // MARK: Inputs of a standby

  /// Takes entries from a backup, which the following turns log and apply; see `RaftNode.follow(committed:)`.
  package func follow(committed entries: [Entry]) throws(RaftError) {
    try raft.follow(committed: entries)
  }

  /// Takes a snapshot from a backup; see `RaftNode.follow(snapshot:)`. When this throws, the caller must remove the snapshot's file.
  package func follow(_ snapshot: ReceivedSnapshot) throws(RaftError) {
    try raft.follow(snapshot: snapshot.mark)
    committed.add(snapshot)
  }
}

/// A user whose password was checked, and the token that the user gets for it.
package struct LogIn: Sendable {
  package var user: AuthUser
  package var token: String
}
