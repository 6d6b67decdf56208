import DequeModule
import MartletBase
import MartletInjection
import MartletLease
import MartletLog
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStartRules
import MartletStorage
import MartletWatch

/// One life of a member, from the opening of its files to a crash. What threads do in a real member are
/// events here, whose order the simulation decides.
final class SimulatedMember {
  unowned let simulation: Simulation
  let node: SimulatedNode
  let storage: MemoryStorage
  let store: Store
  let reader: StoreReader
  let machine: ReplicaMachine
  let driver: ReplicaDriver
  let watches: SimulatedWatches
  let epoch: UInt64
  let thresholds: Thresholds.Member
  /// The applied index of the store when it was opened.
  let restoredIndex: LogIndex

  // State of the log writer.
  var queue: LogQueue<SimulatedFileSystem>
  var isStalled = false
  /// Whether a write is in progress, from appending until its sync has ended.
  var isWriting = false

  // State of the flush worker.
  var storeQueue: StoreQueue
  /// How many steps of it were scheduled. Only the last one is taken.
  var storeSteps = 0

  // State of sending and receiving snapshots.
  var wantedSnapshots: Deque<RaftMessage> = []
  var isSendingSnapshot = false
  var isReceivingSnapshot = false
  /// For `InjectedBug.snapshotStale`: the copy that is sent instead of later ones.
  var earlierCopy: MemoryDisk.Content?

  // State of the procedures.
  let tasks = SimulatedTasks()
  var arbiter = HashArbiter()

  // The threads of the backup.
  var archiver: SimulatedArchiver?
  var follower: SimulatedFollower?

  // State of the event loop.
  var pending = PendingProposals(loop: 0, timeoutNanoseconds: SimulatedMember.proposalNanoseconds)
  /// The blocks that the replica has not received yet.
  var submissions: [PendingProposals.Submission] = []
  /// The calls whose proposals have no response, and whether each is a compaction.
  var waiting: [UInt64: Bool] = [:]
  /// The open keep-alive streams, by the numbers of their calls.
  var streams: [UInt64: SimulatedStream] = [:]
  /// Whether the member has begun to stop gracefully.
  var isStopping = false

  // Whether the member keeps up.
  var progress = ProgressMonitor(electionTimeoutNanoseconds: SimulatedMember.electionNanoseconds)
  var ticksSinceReview: Int = 0
  /// In true time.
  var laggingSince: UInt64?
  var debt: Debt?

  // State of the transport.
  var peerDirectory: PeerDirectory
  /// The version of the replicated tables that `peerDirectory` has.
  var directoryVersion = -1
  var connections = Connections()

  /// When `sendDuringApply` may next send heartbeats, in true time.
  private var nextKeepAlive: UInt64 = 0
  private var revisionMax: Int64 = 0
  /// Whether no turn has ended yet.
  var isNew: Bool = true
  /// What the last check of the state has seen. Most turns change none of it.
  private var checked:
    (index: LogIndex, hash: UInt64, revision: Revision, tables: Int, role: Role, term: Term)?
  /// The first error of the turn that is running.
  private var failure: (any Error)?
  /// The membership that was last compared with the oracle's.
  private var checkedMembers = (place: -1, version: -1, state: ConfState())

  /// Opens the machine's files.
  init(
    _ simulation: Simulation,
    _ node: SimulatedNode,
    _ plan: StartPlan,
    seed: UInt64
  ) throws {
    self.simulation = simulation
    self.node = node
    epoch = UInt64(node.number) << 32 | UInt64(node.lives)
    peerDirectory = PeerDirectory(ownID: node.id, advertised: [])
    let storePath: String = node.openStore(orCreate: simulation.thresholds.nextStore())
    if let first = plan.firstMetadata { simulation.originPlan?.prepare(node, origin: first) }
    thresholds = simulation.thresholds.nextMember()
    if node.storeContent?.unfinishedFlush != nil { simulation.count(.interruptedFlushes) }
    storage = MemoryStorage(
      disk: node.disk,
      path: storePath,
      coldOneIn: thresholds.coldOneIn,
      intactIndexEntries: thresholds.intactIndexEntries
    )
    var recovered = try RecoveredMember(
      simulation.openLog(in: node.files, of: node),
      over: storage,
      of: node.id,
      origin: plan.firstMetadata,
      repair: plan.repair?.state
    )
    restoredIndex = recovered.metadata.applied.index
    recovered.restored.divergence = plan.divergence
    store = recovered.store
    store.originRecordBytes = OriginPlan.recordBytes
    store.stepsPerPause = thresholds.stepsPerPause
    store.copiedTombstoneBytesMax = thresholds.copiedTombstoneBytesMax
    store.compactionLimits.droppedMax = thresholds.waitingDeletionsMax / 4
    store.compactionLimits.waitingMax = thresholds.waitingDeletionsMax
    reader = store.makeReader()
    queue = LogQueue(recovered.log)
    storeQueue = StoreQueue(
      store,
      over: storage,
      quotaBytes: thresholds.quotaBytes,
      reservedBytes: 0
    )
    storeQueue.pieceBytesMax = thresholds.pieceBytesMax
    machine = try recovered.makeMachine(
      Self.configuration(simulation, node, epoch: epoch),
      seed: seed
    )
    driver = ReplicaDriver(machine)
    watches = SimulatedWatches(simulation, node, store: store, seed: seed)
    removeLeftovers()
    let oracle = simulation.oracle
    machine.willApply = { if !node.hasSecondHistory { oracle.note($0) } }
    machine.whileApplying = { [unowned self] in pauseInEntry() }
    updateDirectory()
    if let administrator = simulation.administration?.changes, !node.isStandby {
      machine.followSettings { [mode = simulation.compactionMode] settings in
        SpaceRules(
          quotaBytes: settings[Administrator.quotaSetting].flatMap { Int($0) },
          compaction: settings[Administrator.compactionSetting] == nil ? mode : nil
        )
      }
      tasks.start { [host = SimulatedHost(member: self)] in
        await administrator.followAuthorities(at: host)
      }
    }
    if simulation.scenario?.needsWrongData ?? true, !node.isStandby {
      let comparison = EntryComparison(SimulatedHost(member: self))
      tasks.start { await comparison.run() }
      tasks.start(SimulatedHost(member: self).compareStores)
    }
  }

  /// How long a request may wait for its outcome, in nanoseconds.
  static let proposalNanoseconds: UInt64 = 7_000_000_000

  /// The election timeout, in nanoseconds.
  static let electionNanoseconds =
    UInt64(RaftConfiguration(id: .none).electionTimeoutTicks) * Simulation.tickNanoseconds

  private static func configuration(
    _ simulation: Simulation,
    _ node: SimulatedNode,
    epoch: UInt64
  ) -> ReplicaConfiguration {
    var configuration = ReplicaConfiguration(
      memberID: node.id,
      epoch: epoch,
      loopCount: 1,
      name: node.name,
      clientURLs: ["http://\(node.name):2379"]
    )
    // The members differ in their memory.
    simulation.thresholds.limit(&configuration, memoryBytes: (3 << 10) << (node.number % 3))
    configuration.leaseExtensionNanoseconds = electionNanoseconds
    configuration.ticksPerSecond = Int(1_000_000_000 / Simulation.tickNanoseconds)
    configuration.catchUpEntriesMax = simulation.catchUpEntriesMax
    if let plan = simulation.leadershipPlan, !node.isStandby {
      configuration.leaderPriority = plan.priorities[node.number]
      configuration.advancesFirstTimeout = plan.advancesFirstTimeout
    }
    configuration.promotesLearners = simulation.promotesLearners
    configuration.compaction = node.isStandby ? nil : simulation.compactionMode
    return configuration
  }

  // MARK: Turns

  /// Whether this life is the one that is running on its machine.
  var isAlive: Bool { node.member === self }

  /// Whether requests of clients are accepted.
  var isServing: Bool { !machine.status.isCorrupt }

  /// Runs `body` and then a turn of the member: at once, or after its pause. Does nothing when this life has
  /// ended.
  func input(_ body: @escaping (SimulatedMember) throws -> Void) throws {
    guard isAlive else { return }
    if node.isPaused {
      if node.deferred.count < SimulatedNode.deferredMax {
        node.deferred.append { [unowned self] in try self.input(body) }
      }
      return
    }
    setClock()
    // The thread that finds damage wakes the replica.
    if storage.damage.error != nil, !machine.isBroken { try turn() }
    let isInline =
      machine.isQuiet && thresholds.inlineOneIn.map { simulation.random.oneIn($0) } == true
    try body(self)
    if isAlive { try turn(isInline: isInline) }
    tasks.run()
    if let failure { throw failure }
  }

  /// Begins a procedure.
  func start(_ body: @escaping (SimulatedHost) async -> Void) throws {
    try input { member in member.tasks.start { await body(SimulatedHost(member: member)) } }
  }

  /// Breaks the reference cycles that keep this life in memory after its end.
  func tearDown() {
    archiver.take()?.tearDown()
    follower.take()?.tearDown()
    tasks.end()
    watches.tearDown()
    for stream in streams.values { stream.close() }
    machine.willApply = nil
  }

  func setClock() {
    machine.now = max(machine.now, node.clock(at: simulation.now))
    machine.wallClock = simulation.originPlan?.wallClock(of: node, at: simulation.now) ?? .unknown
  }

  /// Runs the replica's turns, and throws what went wrong in them.
  private func turn(isInline: Bool = false) throws {
    if isInline { simulation.count(.inlineTurns) } else { machine.proposeExpiry() }
    let coldLoads = machine.coldLoadCount
    let effects = SimulatedEffects(member: self)
    driver.takeTurn(effects, results: effects, isInline: isInline)
    simulation.count(.coldLoads, machine.coldLoadCount - coldLoads)
    if let failure { throw failure }
    guard isAlive else { return }
    simulation.check(machine.findFault() ?? pending.findFault(), at: node)
    if isInline, machine.hasWorkForOwnThread {
      simulation.count(.unfinishedInlineTurns)
      later(simulation.linkDelay) { try $0.turn() }
    }
    simulation.startJoiners()
    if driver.mustStop, simulation.scenario != .removedVotes { simulation.retire(node) }
  }

  /// Runs in the middle of an entry, where a real member sends messages and serves reads.
  private func pauseInEntry() {
    simulation.count(.pausesInEntries)
    sendDuringApply()
    guard simulation.random.oneIn(4), !node.hasSecondHistory else { return }
    let allKeys = Etcdserverpb.RangeRequest(key: [0], rangeEnd: [0])
    attempt { _ = try simulation.checkedOutcome(of: allKeys, at: self) }
  }

  func sendDuringApply() {
    let isDue = simulation.now >= nextKeepAlive
    if isDue { nextKeepAlive = simulation.now + Simulation.tickNanoseconds }
    SimulatedEffects(member: self).send(machine.takeMessagesDuringApply(withKeepAlives: isDue))
  }

  /// Runs a part of a turn, unless an earlier part has failed or ended this life.
  func attempt(_ body: () throws -> Void) {
    guard failure == nil, isAlive else { return }
    do { try body() } catch { failure = error }
  }

  /// Checks that the state is the one that the applied entries result in on any member.
  func checkState() throws {
    guard !machine.isBroken, !node.hasSecondHistory else { return }
    let hash: StateHash = machine.stateHash
    let seen = (
      hash.index, hash.hash, store.currentRevision, machine.tables.version, machine.status.role,
      machine.status.term
    )
    if let checked, checked == seen { return }
    checked = seen
    simulation.check(store.findFault() ?? machine.leases.findFault(), at: node)
    let status = machine.status
    let applied = status.applied.rawValue
    let oracle = simulation.oracle
    guard applied <= oracle.applied else {
      throw Violation(.replay, "\(applied) is applied, beyond \(oracle.applied)")
    }
    guard store.stateHash == oracle.hashes[Int(applied)] else {
      throw Violation(.equalState, "m\(node.number)'s state at \(applied) differs from others")
    }
    let revision = store.currentRevision.rawValue
    guard revision >= revisionMax else {
      throw Violation(.revisionFalls, "m\(node.number): \(revision) after \(revisionMax)")
    }
    if revision > revisionMax { try checkOrigins(after: revisionMax) }
    revisionMax = revision
    // An election is won before the turn, which may change the membership.
    try simulation.noteRole(status, of: node, voters: checkedMembers.state.voters)
    // A member that joins or is under repair has no membership until its snapshot is installed.
    guard !machine.confState.voters.isEmpty else { return }
    try oracle.check(hash, of: node)
    try checkMembers(at: applied)
  }

  private func checkMembers(at applied: UInt64) throws {
    let place = simulation.oracle.place(at: applied)
    let version = machine.tables.version
    let state = machine.confState
    guard
      checkedMembers.place != place || checkedMembers.version != version
        || checkedMembers.state != state
    else { return }
    let membership = simulation.oracle.memberships[place].model
    guard membership.matches(machine.members), membership.voters == state.voters,
      membership.learners == state.learners
    else {
      throw Violation(
        .membership,
        "m\(node.number) at \(applied) has wrong voters \(state.voters) or learners \(state.learners)"
      )
    }
    try simulation.administration?.changes.check(self)
    checkedMembers = (place, version, state)
  }

  /// Simulates that peers which know of this member's removal refuse its connections and tell it why.
  private func hearOfRemoval() {
    guard simulation.refusesRemoved,
      let peer = simulation.nodes.randomElement(using: &simulation.random), peer !== node,
      let other = peer.member, !peer.isPaused,
      !simulation.network.isCut(from: node, to: peer),
      !simulation.network.isCut(from: peer, to: node),
      other.machine.members.isRemoved(node.id)
    else { return }
    simulation.retire(node)
  }

  /// Schedules an input for this life, `nanoseconds` from now.
  func later(_ nanoseconds: UInt64, _ body: @escaping (SimulatedMember) throws -> Void) {
    simulation.queue.add(at: simulation.now + nanoseconds) { [self] in
      try input(body)
    }
  }

  func tick() {
    later(node.trueSpan(Simulation.tickNanoseconds)) { member in
      member.simulation.note(member.machine.tick(), of: member)
      member.simulation.check(member.machine.leases.findFault(), at: member.node)
      member.tick()
      guard !member.node.isStandby else { return }
      try member.followProgress()
      member.endOverdueCalls()
      member.probePeers()
      member.hearOfRemoval()
    }
  }

  // MARK: Reads

  /// Calls `body` when a linearizable read may be served.
  func whenLinearizable(_ body: @escaping () throws -> Void) throws {
    driver.whenUpToDate { [unowned self] isCurrent in
      if isCurrent { return attempt(body) }
      later(20_000_000) { try $0.whenLinearizable(body) }
    }
  }

}
