import DequeModule
package import MartletAuth
package import MartletBase
package import MartletLease
import MartletLog
package import MartletMVCC
package import MartletMembership
import MartletProto
package import MartletRaft
import MartletStorage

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

  // MARK: Replicated state

  package internal(set) var tables: ReplicatedTables
  package var members: MemberTable { tables.members }
  package var auth: AuthState { tables.auth }
  package var alarms: AlarmTable { tables.alarms }
  package var leases: LeaseRegistry { tables.leases }
  /// The membership in force.
  package var confState: ConfState { applied.confState }

  /// Called with the tables when an entry has changed one of them, while the batch with the entry is still
  /// open. So whoever reads that batch's keys finds the permissions of the same moment, or newer ones.
  package var tablesChanged: (ReplicatedTables) -> Void = { _ in }
  /// The version of `tables` that `tablesChanged` was called with.
  private var publishedVersion: Int
  /// The users' permissions, as of that version.
  var access: AccessChecker
  /// Called with each log-in that is applied, and the auth revision at that entry, before the log-in is
  /// answered.
  package var loggedIn: (_ logIn: LogIn, _ revision: UInt64) -> Void = { _, _ in }

  /// The hashes at recent indexes, kept only in a cluster of several members.
  var hashes = HashHistory()
  /// For the next turn's `ReplicaOutput.corruption`.
  var corruption: ReplicaOutput.Corruption?

  // MARK: Applying

  /// Committed entries that are not applied yet, and their total size in bytes.
  var pending: Deque<Entry> = []
  var pendingBytes = 0
  /// The last applied entry.
  var applied: LogMark
  /// The entry that is being applied, or the last that was.
  var applying = LogIndex.zero
  /// Called with each entry before it is applied, so that a simulation can check what a member takes
  /// for committed.
  package var willApply: ((Entry) -> Void)?
  /// Measures how long entries take to apply; nil when nothing is measured.
  package var meter: ApplyMeter?
  /// Answers by event loop. Take them after each `turn`.
  package let replies: [ReplyQueue]
  let scratch = ReplyQueue()
  /// Whether the latest answer for the entry that is being applied was an error.
  var lastReplyFailed = false
  let arena = Arena()
  /// The received snapshot that the next turn installs.
  var received: ReceivedSnapshot?
  /// Whether a turn has reported a `ReplicaFailure`. Later turns do nothing.
  package internal(set) var isBroken = false

  // MARK: Time

  /// The owner's clock: nanoseconds since an arbitrary start, never going back. Set it before the
  /// inputs of a turn. Nothing that is replicated depends on it; a leader uses it to decide when leases
  /// expire.
  package var now: UInt64 = 0
  /// Ticks since the start.
  var tickCount: UInt64 = 0

  // MARK: Log

  /// The Readys whose writes are under way, in order, and the sequence of the newest Ready.
  var writesUnderWay: [(sequence: UInt64, tick: UInt64)] = []
  var lastSequence: UInt64 = 0
  /// A hard state that goes to the log with the next write. A new commit index alone is not worth a
  /// write.
  var unwrittenHardState: HardState?
  var delayedMessages: [(sequence: UInt64, message: RaftMessage)] = []
  /// Whether the log cannot be written because the disk is full.
  var isDiskFull = false
  /// The tick at which this member began to transfer leadership because its disk has stalled; nil
  /// otherwise.
  var handOverTick: UInt64?
  /// Decides which applied entries are kept for peers that lag.
  var retention: LogRetention

  // MARK: Flushes

  /// The tables and the last entry that the newest closed memtable covers, and the bytes of entries that
  /// were applied since then.
  var sealed: (tables: ReplicatedTables, index: LogIndex)
  /// The last tick at which every applied entry was sealed.
  var sealedTick: UInt64 = 0
  var unsealedLogBytes = 0
  /// Whether a memtable is with the flusher.
  package internal(set) var isFlushing = false
  var flushedMark: LogMark?
  /// Whether the last flush into the store's file failed because the disk is full.
  var isStoreFull = false
  /// Whether there may be revisions to remove. True at the start, since compactions from before a
  /// restart may be unfinished.
  var hasNewCompaction = true
  /// Compactions with `physical` set that wait until the background work is done.
  var waitingCompactions: [WaitingCompaction] = []
  /// Nil when automatic compaction is disabled.
  var compactionPolicy: CompactionPolicy?

  // MARK: Requests, and what members do by themselves

  package internal(set) var status = ReplicaStatus()
  var forwarder: ProposalForwarder
  /// For the next turn's `ReplicaOutput.proposalsUnknown`.
  var unknownProposals: [ProposalBlockName] = []
  var reads: LinearizableReads
  var leaseMaintenance = LeaseMaintenance()
  var levels = FeatureLevelState()
  /// The version of `tables` in which `members` was last seen to hold this member's name and client URLs.
  var announcedVersion = -1
  /// The ticks before this member may publish them again, and before it may, as the leader, propose
  /// another cluster version or promotion.
  var publishPauseTicks = 0
  var membershipPauseTicks = 0
  /// The newest version that all members understand, such as `3.6`, as the owner found out; empty while
  /// it is not known. A leader makes it the cluster's version.
  package var agreedVersion = ""
  /// The ticks for which this member has known that it was removed.
  package internal(set) var ticksSinceRemoval = 0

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
    publishedVersion = tables.version
    access = AccessChecker(tables.auth)
    applied = LogMark(
      index: restored.applied,
      term: appliedTerm,
      confState: restored.confState
    )
    sealed = (tables, restored.applied)
    retention = LogRetention(stored: restored.applied, configuration)
    raft = try RaftNode(configuration: configuration.raft, restored: restored, seed: seed)
    replies = (0..<configuration.loopCount).map { _ in ReplyQueue() }
    forwarder = ProposalForwarder(memberID: configuration.memberID, epoch: configuration.epoch)
    reads = LinearizableReads(firstNumber: seed)
    compactionPolicy = configuration.compaction.map { CompactionPolicy($0) }
    status.applied = restored.applied
    for entry in restored.entries { noteLevel(in: entry) }
    if confState.voters == [configuration.memberID] { raft.campaign() }
  }

  /// Tells of a change of the tables. To be called after each entry that may make one.
  func publishTables() {
    guard tables.version != publishedVersion else { return }
    publishedVersion = tables.version
    access.update(tables.auth)
    tablesChanged(tables)
  }

  // MARK: Inputs

  /// Advances the member's time by one tick; see `ReplicaConfiguration.ticksPerSecond`.
  package func tick() {
    tickCount += 1
    watchDisk()
    raft.tick()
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
    try raft.step(message)
  }

  /// Reports that messages to a peer may be lost.
  package func peerUnreachable(_ peer: MemberID) {
    raft.reportUnreachable(peer)
  }

  /// Reports that the log has made every write up to `sequence` durable.
  package func persisted(through sequence: UInt64) {
    writesUnderWay.removeAll { $0.sequence <= sequence }
    let covered = writesUnderWay.first.map { $0.sequence - 1 } ?? lastSequence
    raft.persisted(through: covered)
  }

  /// Reports that the log cannot be written, since the disk is full or fails. This member stops
  /// leading, so that another can.
  package func logFailed(isDiskFull: Bool = false) {
    self.isDiskFull = isDiskFull
    raft.stepDown()
  }

  /// Reports that the log can be written again.
  package func logRecovered() {
    isDiskFull = false
  }

  /// Reports that the flusher could not write the handed-out memtable because the disk is full; it
  /// keeps trying. If this member can therefore apply nothing more, it steps down so that another can
  /// lead.
  package func flushFailedForSpace() {
    isStoreFull = true
    if hasFullBacklog, !isAlone { raft.stepDown() }
  }

  /// Whether applying waits for the flusher, so that memory stays bounded.
  var hasFullBacklog: Bool { store.unflushedBytes >= configuration.storageBacklogBytesMax }

  /// Reports that the flusher has made the handed-out memtable durable, up to `mark`.
  package func flushed(to mark: LogMark) {
    isFlushing = false
    isStoreFull = false
    // If a snapshot was installed meanwhile, the flush is obsolete.
    if mark.index >= retention.stored { flushedMark = mark }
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
