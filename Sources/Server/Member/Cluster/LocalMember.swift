package import Logging
package import MartletBase
package import MartletConfiguration
package import MartletLog
import MartletMVCC
import MartletMemberFiles
package import MartletMembership
package import MartletPeer
package import MartletProto
package import MartletRPCServer
import MartletRaft
package import MartletRepair
package import MartletReplica
import MartletStartRules
package import MartletStorage
import MartletTLS
package import MartletTelemetry
package import MartletThreads
package import Synchronization

/// This member as a participant in its cluster: its replica with the threads of the log and the store, and its connections to
/// its peers. It gives no access to the store or to clients. Thread-safe.
package final class LocalMember: Sendable {
  /// How far the run has come. It only advances.
  package enum Phase: UInt8, Sendable {
    case starting
    /// The client port is open although the member is not ready, so that operators can ask it what is missing.
    case reportsOnly
    /// The member has caught up and opened its client port.
    case serving
    /// Follows only `serving`. The health checks report it before the member stops serving.
    case stopping
  }

  package let identity: MemberIdentity
  package let status: PublishedStatus
  package let replica: ReplicaThread
  package let peers: PeerTransport
  /// Why this run cannot continue. The supervisor waits for it.
  package let fatal = FailureLatch()
  package let quota: StoreQuota
  package let memory: MemoryGauge
  package let proposalLimiter: ProposalLimiter
  package let bookkeeper: RepairBookkeeper
  package let place: PlaceKeeper
  package let metrics: MemberMetrics
  package let logger: Logger
  package let tasks: FailingTasks
  /// Whether the member has a key for encryption at rest.
  let isEncrypted: Bool
  package let electionTimeoutNanoseconds: UInt64
  /// How long a proposal may wait for its result before its call fails with `request timed out`.
  package let proposalTimeoutNanoseconds: UInt64
  /// When each listed member has last called the peer port as etcd, which it does several times a second.
  package let etcdCalls = Mutex<[MemberID: ContinuousClock.Instant]>([:])
  /// Judges the comparisons of the members' data that this member makes.
  let arbiter = Mutex(HashArbiter())
  /// Notified when the arbiter wants the stores to be compared.
  let storePollSignal = ChangeSignal()
  private let founderCheck: FounderCheck
  private let snapshots: SnapshotExchange
  /// Closed for a member under repair until `listenForPeers`.
  private let gate: PeerGate
  /// The raw value of the `Phase`, which requests compare without decoding it. Only `advance` changes it.
  private let rawPhase = Atomic<UInt8>(Phase.starting.rawValue)

  /// Starts the threads, which take over `machine` and `log`. `results` gets the replica's output for clients; `peerRequests`
  /// and `peerHTTP` handle the requests on the peer port that are not part of Raft. When this throws, no thread uses the files.
  package init(
    _ files: MemberFiles,
    _ machine: ReplicaMachine,
    _ log: SegmentedLog<PosixFileSystem>,
    _ configuration: ResolvedConfiguration,
    results: some ReplicaResults & Sendable,
    peerRequests: PeerRequests,
    peerHTTP: any HTTPHandler,
    peerTLS: PeerTLS?,
    logger: Logger
  ) throws {
    let source: ServerConfiguration = configuration.source
    identity = files.identity
    self.logger = logger
    tasks = FailingTasks(logger)
    isEncrypted = configuration.keyring != nil
    electionTimeoutNanoseconds = source.electionTimeout.wholeNanoseconds
    // As in etcd: five seconds for queues and disks, and two election timeouts.
    proposalTimeoutNanoseconds = 5_000_000_000 + 2 * electionTimeoutNanoseconds
    status = Self.publishStatus(of: machine, files, source, fatal)
    bookkeeper = RepairBookkeeper(files, machine, source, logger: logger)
    proposalLimiter = ProposalLimiter(bytesMax: source.limits.proposalBytesMax)
    metrics = MemberMetrics(source)
    let warningNanoseconds: UInt64 = source.warningApplyDuration.wholeNanoseconds
    machine.meter =
      ApplyReporter(metrics: metrics, logger: logger, warningNanoseconds: warningNanoseconds)
      .makeMeter()
    quota = Self.followQuota(of: machine, files.store, source, status)
    memory = MemoryGauge(source.memory)
    founderCheck = FounderCheck(isPending: files.isNewFounder)
    place = PlaceKeeper(files, logger: logger)

    var stopsAfterFailure: [() -> Void] = []
    defer { for stop in stopsAfterFailure.reversed() { stop() } }
    let inbox = ReplicaInbox()
    snapshots = try SnapshotExchange(files, inbox.mailbox, memory, metrics, logger: logger) {
      [bookkeeper] in
      bookkeeper.freeSpace(hasLeader: true)
    }
    stopsAfterFailure.append(snapshots.stopReceiving)
    peers = try PeerTransport(
      PeerConfiguration(files, source, incarnations: place.incarnations),
      handlers: PeerHandlers(
        inbox,
        status: status,
        fatal: fatal,
        isStaged: files.directory.isStaged,
        founderCheck,
        place,
        peerRequests,
        snapshots,
        logger
      ),
      tls: peerTLS,
      httpHandler: peerHTTP,
      logger: logger
    )
    gate = PeerGate(peers, isOpen: files.plan.repair == nil)
    let (logWriter, flusher) = try Self.startWriters(files, log, inbox, quota, metrics, logger)
    stopsAfterFailure += [logWriter.stop, flusher.stop]
    let effects = MemberEffects(
      machine,
      memberID: identity.memberID,
      status: status,
      peers: peers,
      gate: gate,
      logWriter: logWriter,
      flusher: flusher,
      quota: quota,
      bookkeeper: bookkeeper,
      place: place,
      metrics: metrics,
      fatal: fatal,
      logger: logger
    )
    let loop = ReplicaLoop(
      inbox.mailbox,
      effects,
      results: results,
      tickNanoseconds: source.heartbeatInterval.wholeNanoseconds,
      proposalLimiter: proposalLimiter
    )
    replica = try ReplicaThread(inbox, loop)
    stopsAfterFailure = []
    snapshots.start(files, peers)
  }

  /// Returns a status that follows the replica's tables and the store's damage.
  private static func publishStatus(
    of machine: ReplicaMachine,
    _ files: MemberFiles,
    _ source: ServerConfiguration,
    _ fatal: FailureLatch
  ) -> PublishedStatus {
    let integrity = IntegrityStatus(
      isRepairing: files.plan.repair != nil,
      divergence: machine.status.divergence,
      fatal: fatal
    )
    let status = PublishedStatus(
      machine.tables,
      integrity: integrity,
      standbyMembers: files.standbyMembers,
      electionTimeout: source.electionTimeout
    )
    machine.tablesChanged = { status.publish($0) }
    files.store.damage.observe { error in
      guard error.isDamage else { return fatal.fail("\(ReplicaFailure.unreadable(error))") }
      integrity.report(Damage(.store, "\(error)"))
    }
    return status
  }

  /// Returns a quota that follows the cluster's settings and the replica's memory.
  private static func followQuota(
    of machine: ReplicaMachine,
    _ store: Store,
    _ source: ServerConfiguration,
    _ status: PublishedStatus
  ) -> StoreQuota {
    let quota = StoreQuota(store: store)
    machine.followSettings { table in
      var rules: SpaceRules = EffectiveSettings(source, table, role: status.role).space
      quota.follow(rules)
      if !status.role.mayPropose { rules.compaction = nil }
      return rules
    }
    machine.observeMemory { quota.note($0, hasGrown: $1) }
    return quota
  }

  private static func startWriters(
    _ files: MemberFiles,
    _ log: SegmentedLog<PosixFileSystem>,
    _ inbox: ReplicaInbox,
    _ quota: StoreQuota,
    _ metrics: MemberMetrics,
    _ logger: Logger
  ) throws -> (LogWriter, FlushWorker) {
    let reservedBytes: Int = DiskSpace.storeReserveBytes(at: files.directory.databasePath)
    let logWriter = try LogWriter(
      log: log,
      in: files.directory,
      presence: files.presence,
      metrics: metrics
    ) { inbox.process(.log($0)) }
    do {
      let flusher = try FlushWorker(
        store: files.store,
        storage: files.storage.base,
        quota: quota,
        reservedBytes: reservedBytes,
        activities: files.base.activities,
        metrics: metrics,
        logger: logger,
        report: { inbox.mailbox.post(.flusher($0)) }
      )
      return (logWriter, flusher)
    } catch {
      logWriter.stop()
      throw error
    }
  }

  package var clusterID: ClusterID { identity.clusterID }
  package var memberID: MemberID { identity.memberID }

  /// The other members of the cluster, including learners.
  package var others: [MemberID] { status.memberList.members.map(\.id).filter { $0 != memberID } }

  package func responseHeader(revision: Revision) -> Etcdserverpb.ResponseHeader {
    Etcdserverpb.ResponseHeader(
      clusterID: clusterID.rawValue,
      memberID: memberID.rawValue,
      revision: revision.rawValue,
      raftTerm: status.raftTerm.rawValue
    )
  }

  // MARK: From the start to the stop

  /// The background jobs that need only the replica and the peers.
  package var jobs: [BackgroundJobs.Job] {
    [
      HashChecker(member: self).run,
      ClusterVersionMonitor(member: self).run,
      bookkeeper.run,
      place.run,
      { await self.founderCheck.run(self) },
    ]
  }

  /// Binds the addresses for peers, and lets a member under repair dial them. Throws `StartError.listen`.
  package func listenForPeers(on urls: [ServerURL]) async throws -> [String] {
    defer { gate.open() }
    do {
      return try await peers.listen(on: urls)
    } catch let error as PeerListenError {
      throw StartError.listen(address: error.address, reason: error.reason)
    }
  }

  package func advance(to phase: Phase) {
    let previous: UInt8 = rawPhase.exchange(phase.rawValue, ordering: .acquiringAndReleasing)
    precondition(
      phase == .stopping ? previous == Phase.serving.rawValue : previous < phase.rawValue,
      "the phase \(phase) cannot follow number \(previous)"
    )
  }

  var hasStarted: Bool { rawPhase.load(ordering: .acquiring) >= Phase.serving.rawValue }
  package var isStopping: Bool { rawPhase.load(ordering: .acquiring) == Phase.stopping.rawValue }
  package var servesReportsOnly: Bool {
    rawPhase.load(ordering: .acquiring) == Phase.reportsOnly.rawValue
  }

  /// See `EmbeddedMember.isRemoved`.
  package var isRemoved: Bool { status.memberList.isRemoved(memberID) || fatal.isRemoval }

  /// Nil unless the member must open its files again, as after damage. It is the input of that start, and is complete after
  /// `stopReplica`.
  package var diagnosis: Diagnosis? {
    guard let finding = status.integrity.finding, !isRemoved else { return nil }
    var state = status.integrity.stateForRepair
    if case .damage(let damage) = finding, damage.cause == .lostEntries { state = .unknown }
    var diagnosis = Diagnosis(finding, members: bookkeeper.knownMembers, state: state)
    diagnosis.history = bookkeeper.history
    return diagnosis
  }

  /// Closes the connections to the peers, which ends all calls to them and all snapshot transfers.
  package func stopPeers() async {
    await concurrently(snapshots.stopSending, and: peers.stop)
    snapshots.stopReceiving()
  }

  /// Ends the threads of the replica, the log and the store, which closes the log. It blocks while the disk hangs.
  package func stopReplica() {
    if let damage = status.integrity.damage {
      // The replica knows its votes and acknowledgements better than damaged files do.
      replica.call(.stopForRepair(.reported(damage.description))) { _ in }
    }
    replica.stop()
  }
}
