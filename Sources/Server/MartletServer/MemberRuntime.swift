import Logging
import MartletAuth
import MartletBase
import MartletEvents
import MartletJSONGateway
import MartletLog
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletRPC
import MartletRaft
import MartletReplica
import MartletStorage
import MartletTLS
import MartletV2Keys
import NIOCore
import NIOPosix
import Synchronization

/// Owns the files and threads of one running member and connects them.
///
/// The files are opened first, then the threads that use them are started. `stop` ends them in
/// reverse order.
final class MemberRuntime: Sendable {
  let context: MemberContext
  private let directory: DataDirectory
  private let base: LMDBStorage
  private let loops: LoopTable
  private let fatal: FailureLatch
  private let defragmenter: AutoDefragmenter
  private let tls: ServerTLS?
  private let peerTLS: PeerTLS?
  private let requestHandler = PeerRequestHandler()
  private let snapshots: SnapshotExchange
  private let hashChecker: HashChecker
  private let storeChecker: StoreChecker
  /// Calls for locks and elections that are waiting.
  private let waiting = WaitingCalls()
  /// Imports etcd's v2 store if that is due, and then expires v2 keys.
  private let v2Maintenance = Mutex<Task<Void, Never>?>(nil)

  /// The number of processors for each thread that hashes passwords. There is at least one such
  /// thread.
  private static let coresPerHashingThread = 4
  /// Seconds between two log messages of a member that is not ready yet.
  private static let readyComplaintSeconds = 10
  /// How soon a member that is not ready yet notices that it cannot go on.
  private static let failureCheckInterval = Duration.milliseconds(200)

  /// Opens the files and starts the threads. When it throws, the caller has to close `directory`.
  init(
    _ configuration: ResolvedConfiguration,
    directory: DataDirectory,
    origin: MemberOrigin,
    peerTLS: PeerTLS?,
    tokens: TokenProvider,
    loopCount: Int,
    logger: Logger
  ) throws {
    let isAutomatic = configuration.security?.automatic != nil
    let filedTLS = isAutomatic ? nil : try configuration.makeTLS(logger: logger)
    let opened = try OpenedMember(
      configuration,
      directory: directory,
      origin: origin,
      loopCount: loopCount,
      logger: logger
    )
    do {
      // A self-signed certificate is written to the data directory, so it is made only after the
      // member's data could be opened.
      tls = isAutomatic ? try configuration.makeTLS(logger: logger) : filedTLS
    } catch {
      opened.base.close()
      throw error
    }
    let (store, storage, log) = (opened.store, opened.storage, opened.log)
    let status = PublishedStatus(opened.machine.tables)
    opened.machine.tablesChanged = { status.publish($0) }
    opened.machine.loggedIn = { tokens.know($0, givenAt: $1) }
    let (loops, fatal, proposalLimiter) = (
      LoopTable(), FailureLatch(),
      ProposalLimiter(bytesMax: configuration.source.limits.proposalBytesMax)
    )
    let metrics = MemberMetrics(configuration.source)
    opened.machine.meter =
      ApplyReporter(
        metrics: metrics,
        logger: logger,
        warningNanoseconds: configuration.source.warningApplyDuration.wholeNanoseconds
      )
      .makeMeter()
    let quota = StoreQuota(
      bytesMax: configuration.quotaBytes,
      isHistoryDisposable: configuration.spaceRetention != nil,
      store: store,
      storage: storage,
      directory: opened.directory.databasePath
    )
    let reservedBytes = Self.reservedBytes(at: opened.directory.databasePath)
    let inbox = ReplicaInbox()
    let snapshots = SnapshotExchange(opened, inbox.mailbox, metrics, logger: logger)
    let peers = PeerTransport(
      PeerConfiguration(
        clusterID: opened.identity.clusterID,
        memberID: opened.identity.memberID,
        serverVersion: Version.etcdCompatible,
        configuration.source
      ),
      handlers: Self.peerHandlers(
        inbox,
        status: status,
        fatal: fatal,
        requestHandler,
        snapshots,
        logger
      ),
      tls: peerTLS,
      httpHandler: requestHandler,
      logger: logger
    )
    let replica = ReplicaLoop(
      inbox.mailbox,
      machine: opened.machine,
      memberID: opened.identity.memberID,
      tickNanoseconds: configuration.source.heartbeatInterval.wholeNanoseconds,
      status: status,
      proposalLimiter: proposalLimiter,
      logger: logger,
      callbacks: ReplicaThread.Callbacks(
        answers: { loops.deliver($1, to: $0) },
        events: { loops.deliver($0) },
        installed: { loops.markGap() },
        reads: { loops.deliver(ready: $0, lost: $1) },
        proposals: { loops.deliver(notDone: $0, unknown: $1) },
        requiredLevel: { peers.configuration.levels.require($0) },
        messages: { peers.send($0) },
        tookMessages: { peers.took(bytes: $0) },
        members: { peers.update(peers: $0.members.map(PeerAddress.init)) },
        noted: {
          metrics.note($0)
          if case .diskFull(let isFull) = $0 { quota.note(isDiskFull: isFull) }
        },
        fatal: { fatal.fail($0) }
      ),
      logWriter: LogWriter(log: log, in: directory, metrics: metrics) { inbox.process(.log($0)) },
      flusher: FlushWorker(
        store: store,
        storage: storage.base,
        quotaBytes: configuration.quotaBytes,
        reservedBytes: reservedBytes,
        metrics: metrics,
        logger: logger,
        report: { inbox.mailbox.post(.flusher($0)) }
      )
    )
    self.directory = directory
    self.peerTLS = peerTLS
    base = opened.base
    self.loops = loops
    self.fatal = fatal
    defragmenter = AutoDefragmenter(
      storage: storage,
      directory: opened.directory.databasePath,
      metrics: metrics,
      logger: logger
    )
    context = MemberContext(
      opened,
      settings: ServiceSettings(
        configuration,
        databaseDirectory: opened.directory.databasePath
      ),
      status: status,
      tokens: tokens,
      passwords: PasswordHasher(
        cost: configuration.source.bcryptCost,
        threadCount: max(1, System.coreCount / Self.coresPerHashingThread)
      ),
      proposalLimiter: proposalLimiter,
      quota: quota,
      replica: ReplicaThread(inbox, replica),
      peers: peers,
      metrics: metrics,
      logger: logger
    )
    self.snapshots = snapshots
    snapshots.start(opened, peers)
    hashChecker = HashChecker(context)
    let hasher = StoreHasher(store: store, readers: context.readers, metrics: metrics)
    requestHandler.install(hasher)
    storeChecker = StoreChecker(context, hasher: hasher, StoreChecker.Plan(configuration.source))
  }

  /// How much disk space is taken ahead for the store's file: enough for the memtables that may wait to be flushed, but
  /// only a small part of a small disk.
  private static func reservedBytes(at directory: String) -> Int {
    let memtables = 24 << 20
    let diskShare = 16
    var status = statvfs()
    guard statvfs(directory, &status) == 0 else { return memtables }
    let (bytes, isHuge) = Int(clamping: status.f_blocks)
      .multipliedReportingOverflow(by: Int(clamping: status.f_frsize))
    return isHuge ? memtables : min(memtables, bytes / diskShare)
  }

  /// Reloads the TLS files for clients and peers when they change, until the task is cancelled.
  func watchTLSFiles() async {
    async let peers: Void? = peerTLS?.watchFiles()
    await tls?.watchFiles()
    _ = await peers
  }

  /// Warns when file descriptors run out, until the task is cancelled.
  func watchOpenFiles() async {
    await OpenFilesMonitor(logger: context.logger).run()
  }

  /// Keeps the cluster version up to date while this member leads, until the task is cancelled.
  func watchClusterVersion() async {
    await ClusterVersionMonitor(member: context).run()
  }

  /// Registers the services on every event loop and binds all addresses, those for clients once the
  /// member is ready. Returns the server and the bound addresses.
  func serve(
    on group: MultiThreadedEventLoopGroup,
    _ configuration: ResolvedConfiguration,
    health: HealthStatus,
    levelControl: LogLevelControl?
  ) async throws -> (server: RPCServer, bound: ClientListeners.Bound) {
    let endpoints = OperatorEndpoints(
      member: context,
      metrics: MetricsPage(
        registry: context.metrics.registry,
        collector: MemberCollector(member: context, loops: loops)
      ),
      logLevel: levelControl.map { LogLevelEndpoint(control: $0, logger: context.logger) }
    )
    let clientPort = ClientPort(endpoints)
    let server = RPCServer(
      group: group,
      configuration: Self.serverConfiguration(configuration.source),
      httpHandler: AccessControl(
        clientPort,
        origins: configuration.source.cors,
        hosts: configuration.source.hostWhitelist
      )
    ) { [logger = context.logger] reason in
      logger.warning("client connections are refused", metadata: ["reason": "\(reason)"])
    }
    if configuration.source.enableGRPCGateway {
      clientPort.serve(JSONGatewayHandler(services: ClientPort.services, server: server))
    }
    let v2Layout = KeyLayout(prefix: configuration.source.v2Prefix)
    let v2 = V2API(
      host: V2MemberHost(member: context, layout: v2Layout),
      client: RPCClient(calling: server, as: CallerIdentity(commonName: "root")),
      layout: v2Layout,
      operationsMax: context.settings.transactionOperationsMax
    )
    if configuration.source.enableV2 { clientPort.serve(v2) }
    loops.install(
      server.loops.enumerated().map { number, calls in
        RequestLoop(number: number, shared: context, calls: calls)
      }
    )
    let watch = CallObservationFactory(configuration.source, logger: context.logger)
    for loop in loops.all {
      try await loop.eventLoop.submit { [waiting] in
        Self.register(loop, health)
        loop.calls.register(LockDispatcher(QueueLockService(server, waiting)))
        loop.calls.register(ElectionDispatcher(QueueElectionService(server, waiting)))
        loop.start()
        loop.calls.observe(watch.observation())
      }.get()
    }
    requestHandler.install(PeerPort(member: context, endpoints: endpoints))
    let listeners = ClientListeners(
      server: server,
      configuration: configuration,
      tls: tls,
      metricsHandler: endpoints,
      logger: context.logger
    )
    do {
      let v2TakeOver = try V2TakeOver(context, v2.storeImport)
      let bound = try await listen(listeners, configuration)
      let maintenance = Task {
        await v2TakeOver.run()
        await v2.run()
      }
      v2Maintenance.withLock { $0 = maintenance }
      return (server, bound)
    } catch {
      await server.drain(timeout: .zero)
      throw error
    }
  }

  /// Binds all addresses. Those for peers, metrics and health checks come first, because they must
  /// be answered while the member waits for others; those for clients follow when the member is
  /// ready.
  private func listen(
    _ listeners: ClientListeners,
    _ configuration: ResolvedConfiguration
  ) async throws -> ClientListeners.Bound {
    let metricsAddresses = try await listeners.bindMetrics()
    let peerAddresses = try await listenForPeers(configuration)
    try await waitUntilReady(seconds: EmbeddedMember.readySecondsMax)
    if FeatureGates.isOn(
      FeatureGates.initialCorruptCheck,
      in: configuration.source.featureGates
    ) {
      try await hashChecker.checkBeforeServing()
      try await storeChecker.checkBeforeServing()
    }
    logPublished()
    for warning in configuration.transportSecurityWarnings {
      context.logger.warning("\(warning)")
    }
    var bound = try await listeners.bind()
    bound.peers = peerAddresses
    bound.metrics = metricsAddresses
    return bound
  }

  private func logPublished() {
    let own = context.status.memberList[context.memberID]
    let urls = own?.clientURLs.joined(separator: " ") ?? ""
    context.logger.log(
      .published,
      [
        "local-member-id": "\(context.memberID)", "cluster-id": "\(context.clusterID)",
        "local-member-attributes": "{Name:\(own?.name ?? "") ClientURLs:[\(urls)]}",
      ]
    )
  }

  /// The shortest TTL of a lease: one and a half election timeouts, rounded up to seconds. No lease
  /// may expire while there is no leader that could renew it.
  static func leaseSecondsMin(_ source: ServerConfiguration) -> Int64 {
    let nanoseconds = source.electionTimeout.wholeNanoseconds * 3 / 2
    return max(1, Int64((nanoseconds + 999_999_999) / 1_000_000_000))
  }

  /// Registers the services of one event loop. Must run on that loop.
  private static func register(_ loop: RequestLoop, _ health: HealthStatus) {
    let calls = loop.calls
    calls.register(KVDispatcher(KeyValueService(loop: loop)))
    calls.register(LeaseDispatcher(LeaseKeepingService(loop: loop)))
    calls.register(WatchDispatcher(loop.makeWatches()))
    calls.register(ClusterDispatcher(ClusterMemberService(loop: loop)))
    calls.register(AuthDispatcher(AccountService(loop: loop)))
    calls.register(MaintenanceDispatcher(StoreMaintenanceService(loop: loop)))
    HealthResponder.register(on: calls, health)
    Reflection.register(on: calls)
  }

  private static func serverConfiguration(_ source: ServerConfiguration) -> RPCServerConfiguration {
    var configuration = RPCServerConfiguration()
    configuration.messageBytesMax = source.maxRequestBytes + EmbeddedMember.requestOverheadBytes
    // In JSON, bytes are encoded as base64, which takes four characters for three bytes.
    configuration.httpBodyBytesMax =
      configuration.messageBytesMax / 3 * 4 + EmbeddedMember.requestOverheadBytes
    configuration.concurrentStreamsMax = UInt32(
      min(source.maxConcurrentStreams, Int(configuration.concurrentStreamsMax))
    )
    configuration.bufferedBytesPerConnectionMax = source.limits.connectionBufferedBytesMax
    configuration.keepaliveMinTime = TimeAmount(source.grpcKeepAliveMinTime)
    configuration.keepaliveInterval = Self.timeAmount(source.grpcKeepAliveInterval)
    configuration.keepaliveTimeout = Self.timeAmount(source.grpcKeepAliveTimeout)
    return configuration
  }

  /// A flag's 0 means "never", for which a year is long enough.
  private static func timeAmount(_ duration: Duration) -> TimeAmount {
    duration == .zero ? .hours(24 * 365) : TimeAmount(duration)
  }

  /// Suspends until there is a leader, this member has published its name and client URLs through the log,
  /// and it has applied what the cluster had acknowledged. If it served earlier, a client's request could come
  /// back in the leader's snapshot, which has no answers, and the client would wait in vain.
  ///
  /// A lone member throws `StartError.notReady` after `seconds`; one with others waits for them without limit.
  private func waitUntilReady(seconds: Int) async throws {
    let begin = ContinuousClock.now
    var lastComplaint = begin
    while true {
      let isPublished = await context.status.wait(atMost: Self.failureCheckInterval) { [context] in
        let members = context.status.memberList
        guard context.status.hasLeader, let own = members[context.memberID] else { return false }
        // Founding members have their names from the start, so in a cluster of several only the
        // client URLs show that this member has published itself.
        return members.members.count == 1 ? own.isStarted : !own.clientURLs.isEmpty
      }
      let members = context.status.memberList
      if members.members.count > 1 {
        if isPublished, await context.waitUntilUpToDate() { return }
      } else {
        if isPublished { return }
        guard .now < begin + .seconds(seconds) else { throw StartError.notReady(seconds: seconds) }
      }
      if .now >= lastComplaint + .seconds(Self.readyComplaintSeconds) {
        lastComplaint = .now
        context.logger.warning(
          members.members.count > 1
            ? "not ready: this member waits for others" : "not ready: the log is not written yet",
          metadata: [
            "leader": "\(context.status.current.leader)",
            "members": "\(members.members.map { "\($0.id)" }.joined(separator: ","))",
          ]
        )
      }
      if let reason = fatal.reason {
        if isRemoved { throw StartError.removed }
        throw StartError.failed(reason)
      }
      try Task.checkCancellation()
    }
  }

  /// Cancels waiting calls for locks and elections, while they can still remove their keys.
  func endWaitingCalls() async {
    let maintenance = v2Maintenance.withLock { $0.take() }
    maintenance?.cancel()
    await waiting.stop()
    await maintenance?.value
  }

  /// See `EmbeddedMember.isRemoved`.
  var isRemoved: Bool {
    context.status.memberList.isRemoved(context.memberID)
      || fatal.reason == StartError.removed.description
  }

  /// See `EmbeddedMember.failure`.
  func failure() async -> String? {
    await fatal.wait()
  }

  /// Flushes everything applied so far to the store's file, so that a restart need not replay it.
  func flush() async {
    await withCheckedContinuation { continuation in
      context.whenFlushed { [logger = context.logger] result in
        if case .failure(let error) = result {
          logger.warning(
            "final flush failed; the log will be replayed at the next start",
            metadata: ["cause": "\(error)"]
          )
        }
        continuation.resume()
      }
    }
  }

  /// If this member leads, writes the remaining time of each lease to the log, so that the next
  /// leader, or this member after a restart, does not give the leases their full time again. Waits
  /// up to `checkpointPatience` until that is applied.
  func checkpointLeases() async {
    let index = await withCheckedContinuation { continuation in
      let isPosted = context.replica.post(
        .inspect { continuation.resume(returning: $0?.checkpointAllLeases()) }
      )
      if !isPosted { continuation.resume(returning: nil) }
    }
    guard let index else { return }
    _ = await context.status.wait(atMost: Self.checkpointPatience) { [status = context.status] in
      status.current.applied >= index || status.current.role != .leader
    }
  }

  private static let checkpointPatience = Duration.seconds(2)

  /// If this member leads, transfers leadership to another voter, if there is one, so that the
  /// others do not have to wait for an election timeout first.
  func handOverLeadership() async {
    for _ in 0..<Self.handOversMax {
      let status = context.status.current
      guard status.role == .leader, !status.readsAreLocal else { return }
      let outcome = await context.handOverLeadership()
      if case .done = outcome { return }
    }
  }

  /// The most attempts of `handOverLeadership`, each of which takes about an election timeout at
  /// most.
  private static let handOversMax = 3

  /// Ends the watch streams. They do not end by themselves, so a drain would wait for them in vain.
  func endWatches() {
    loops.endWatches()
  }

  /// Ends the connections with peers.
  func stopPeers() async {
    // These wait for calls to peers, which end when the connections close. They therefore run while
    // the transport stops.
    async let checking: Void = hashChecker.stop()
    async let comparing: Void = storeChecker.stop()
    async let sending: Void = snapshots.stopSending()
    await context.peers.stop()
    requestHandler.remove()
    _ = await (checking, comparing, sending)
    snapshots.stopReceiving()
  }

  /// Stops the threads, waits for the work that they have begun, and closes the store and the data
  /// directory.
  func stop() {
    defragmenter.stop()
    context.passwords.stop()
    context.readers.stop()
    context.replica.stop()
    loops.removeAll()
    base.close()
    directory.close()
  }
}
