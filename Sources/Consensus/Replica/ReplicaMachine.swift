package import MartletAuth
package import MartletBase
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
  /// The last time that this member put into an entry, and the term in which it did.
  var lastStamp = (term: Term.zero, time: Timestamp.unknown)
  /// Ticks since the start.
  private(set) var tickCount: UInt64 = 0

  // MARK: The stages of a request

  var forwarder: ProposalForwarder
  var reads: LinearizableReads
  var logWrites = LogWrites()
  var committed: ApplyQueue
  let context: ApplyContext
  var flushes: FlushSchedule
  var retention: LogRetention
  /// While a batch is applied: the messages of the turn so far. See `takeMessagesDuringApply`.
  var messagesBeforeApply: [RaftMessage] = []

  // MARK: Replicated state

  package internal(set) var tables: ReplicatedTables
  var publisher: TablePublisher
  /// The hashes at recent indexes, kept only in a cluster of several members.
  var hashes = HashHistory()

  // MARK: What members do by themselves

  var leaseMaintenance = LeaseMaintenance()
  var levels = FeatureLevelState()
  var upkeep = MembershipUpkeep()
  var repairs = RepairProgress()
  var preference: LeaderPreference
  /// See `takePreferredTransferee()`.
  var preferredTransferee: MemberID?
  /// Whether there may be revisions to remove. True at the start, since compactions from before a
  /// restart may be unfinished.
  var hasNewCompaction = true
  /// Compactions with `physical` set that wait until the background work is done.
  var waitingCompactions: [WaitingCompaction] = []
  /// Nil when automatic compaction is disabled.
  var compactionPolicy: CompactionPolicy?

  /// Starts from what the store and the log hold: `restored` is the log's content with the store's
  /// applied index, `appliedTerm` the term of the entry there, and `tables` the state beside the store
  /// as of that entry. `seed` decides Raft's random timeouts; it must differ from start to start. Throws
  /// when what was restored contradicts itself.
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
    context = ApplyContext(loopCount: configuration.loopCount)
    flushes = FlushSchedule(stored: tables, at: restored.applied)
    retention = LogRetention(stored: restored.applied, configuration)
    raft = try RaftNode(configuration: configuration.raft, restored: restored, seed: seed)
    forwarder = ProposalForwarder(memberID: configuration.memberID, epoch: configuration.epoch)
    preference = LeaderPreference(configuration)
    reads = LinearizableReads(firstNumber: seed)
    compactionPolicy = configuration.compaction.map { CompactionPolicy($0) }
    status.applied = restored.applied
    status.repair = raft.repairStatus
    status.isCorrupt = status.repair != nil
    for entry in restored.entries { noteLevel(in: entry) }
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
  /// The end of the log.
  package var lastPosition: LogPosition { raft.lastPosition }
  /// Responses by event loop. Take them after each `turn`.
  package var replies: [ReplyQueue] { context.replies }

  /// Called with the tables when an entry has changed one of them, while the batch with the entry is still
  /// open. So whoever reads that batch's keys finds the permissions of the same moment, or newer ones.
  package var tablesChanged: (ReplicatedTables) -> Void {
    get { publisher.tablesChanged }
    set { publisher.tablesChanged = newValue }
  }

  /// Called with each log-in that is applied, and the auth revision at that entry, before its response.
  package var loggedIn: (_ logIn: LogIn, _ revision: UInt64) -> Void {
    get { publisher.loggedIn }
    set { publisher.loggedIn = newValue }
  }

  /// Called with each entry before it is applied, so that a simulation can check what a member takes
  /// for committed.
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

  /// Advances the member's time by one tick; see `ReplicaConfiguration.ticksPerSecond`.
  package func tick() {
    tickCount += 1
    watchDisk()
    raft.tick()
    followPriorities()
    expireHeld()
    if tickCount % UInt64(configuration.raft.electionTimeoutTicks) == 0 { reviewSent() }
    retention.tick(raft.progress, last: raft.lastIndex)
    maintainLeases()
    tickMembers()
  }

  /// Handles a message from a peer. Throws for a message that is the peer's fault, and drops it.
  /// Messages of kind `snapshot` go to `receive(_:by:)` instead.
  package func receive(_ message: consuming RaftMessage) throws(RaftError) {
    if message.kind == .snapshot { throw .malformed }
    if message.kind == .propose { return receiveProposals(message) }
    if message.kind == .timeoutNow, message.context == RaftMessage.contextChosen,
      message.term == raft.term
    {
      preference.pin(term: raft.term.next, tick: tickCount)
    }
    defer { if raft.hasLostEntries { stopForRepair(.lostEntries) } }
    try raft.step(message)
  }

  /// Reports that messages to a peer may be lost.
  package func peerUnreachable(_ peer: MemberID) {
    raft.reportUnreachable(peer)
  }

  /// Reports that the log has made every write up to `sequence` durable.
  package func persisted(through sequence: UInt64) {
    raft.persisted(through: logWrites.complete(through: sequence))
  }

  /// Reports that the log cannot be written, since the disk is full or fails. This member stops
  /// leading, so that another can.
  package func logFailed(isDiskFull: Bool = false) {
    logWrites.isDiskFull = isDiskFull
    raft.stepDown()
  }

  /// Reports that the log can be written again.
  package func logRecovered() {
    logWrites.isDiskFull = false
  }

  /// Reports that the flusher could not write the handed-out memtable because the disk is full; it
  /// keeps trying. If this member can therefore apply nothing more, it steps down so that another can
  /// lead.
  package func flushFailedForSpace() {
    flushes.noteDiskFull()
    if hasFullBacklog, !isAlone { raft.stepDown() }
  }

  /// Whether applying waits for the flusher, so that memory stays bounded.
  var hasFullBacklog: Bool { store.backlogBytes >= configuration.storageBacklogBytesMax }

  /// Reports that the flusher has made the handed-out memtable durable, up to `mark`.
  package func flushed(to mark: LogMark) {
    flushes.finish(at: mark, isObsolete: mark.index < retention.stored)
  }

  /// Reports that the background work has removed everything that compactions up to `revision` made
  /// obsolete.
  package func compacted(to revision: Revision) {
    let done = waitingCompactions.filter { $0.revision <= revision }
    waitingCompactions.removeAll { $0.revision <= revision }
    for compaction in done {
      reply(to: compaction.handle) { reply in
        compaction.answer.withUnsafeBytes { reply.append($0) }
      }
    }
    if !done.isEmpty { announceWaitingCompactions() }
  }

  /// Tells the event loops which of their calls are in `waitingCompactions`.
  func announceWaitingCompactions() {
    for (loop, queue) in replies.enumerated() {
      queue.waitingCompactions = waitingCompactions.filter { $0.handle.loop == loop }
        .map(\.handle.call)
    }
  }
}

/// A user whose password was checked, and the token that the user gets for it.
package struct LogIn: Sendable {
  package var user: AuthUser
  package var token: String
}

/// A compaction that is answered once the obsolete revisions are removed from the disk.
struct WaitingCompaction {
  var handle: RequestHandle
  var revision: Revision
  var answer: SharedBytes
}
