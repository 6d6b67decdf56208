import Logging
import MartletArchiver
import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletEventLoops
import MartletEvents
import MartletInternalProto
import MartletJSONGateway
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletRepair
import MartletReplica
import MartletServices
import MartletStandby
import MartletStartRules
import MartletStartup
import MartletStorage
import MartletTelemetry
import MartletThreads
import MartletV2Keys
import NIOCore
import NIOPosix

/// One run of a member, from the opening of its files to their closing. It owns all parts, and has the order in which they
/// start and stop: `open`, `serve`, and `stop`, each called once. Thread-safe.
final class RunningMember: Sendable {
  enum End {
    /// A new run can continue: after damage, a promotion, or a fall of the memory limit.
    case restart
    case failure(String)
  }

  private let configuration: ResolvedConfiguration
  private let tls: MemberTLS
  /// Has the files, the replica and the threads of the services.
  private let context: MemberContext
  private let settings: SettingFollower
  /// Borrowed from `EventLoops` until `close`.
  private let group: MultiThreadedEventLoopGroup
  /// Serves all ports but that for peers.
  private let server: RPCServer
  // These three refer back to the member between `serve` and `close`.
  private let loops = LoopTable()
  private let clientPort: ClientPort
  private let peerRequests = PeerRequestHandler()
  private let health = HealthStatus()
  /// The calls that wait for locks and elections.
  private let waiting = WaitingCalls()
  /// They use the files, so they end before these are closed.
  private let jobs = BackgroundJobs()

  /// How long a stopping leader waits until its lease checkpoint is applied.
  private static let checkpointTimeout: Duration = .seconds(2)
  /// How long a damaged member waits for its last responses to leave.
  private static let damagedDrainTimeout: TimeAmount = .milliseconds(50)

  var local: LocalMember { context.local }
  var registrar: Registrar? { context.registrar }
  var isPromoted: Bool { context.standby?.isPromoted == true }

  // MARK: Open

  /// Prepares the data directory, opens its files and starts the threads. `diagnosis` has ended the previous run in this process.
  static func open(
    _ configuration: ResolvedConfiguration,
    after diagnosis: Diagnosis?,
    logger: Logger
  ) async throws -> RunningMember {
    let group = try EventLoops.acquire(threadCount: configuration.source.memory.eventLoopCount)
    do {
      let tokens = try TokenProvider(configuration.source)
      let start = try MemberStart(
        configuration,
        after: diagnosis,
        checking: [configuration.checkBackupFiles],
        logger: logger
      )
      return try await start.run { try RunningMember(start, in: $0, plan: $1, tokens, group) }
    } catch {
      EventLoops.release(group)
      throw error
    }
  }

  /// When this throws, the store and the log are closed, and `start` keeps the directory's lock.
  private init(
    _ start: MemberStart,
    in directory: DataDirectory,
    plan: StartPlan,
    _ tokens: TokenProvider,
    _ group: MultiThreadedEventLoopGroup
  ) throws {
    let configuration: ResolvedConfiguration = start.configuration
    let source: ServerConfiguration = configuration.source
    let logger: Logger = start.logger
    // A standby checks `--backup-url` at once, but uses it only after its promotion.
    let target = try BackupTarget(configuration, using: source)
    var tls = try MemberTLS(start)
    let audit = try AuditSettings(source).map { try AuditLog($0, logger: logger) }
    let (files, machine, log) = try MemberFiles.open(
      directory,
      plan: plan,
      configuration,
      logger: logger
    )
    if start.standby == nil {
      // A standby must not accept the primary's tokens: it would revive expired ones, and the backup contains them.
      machine.loggedIn = { tokens.know($0, givenAt: $1) }
      BackupSwitch.holdLog(of: machine, files, source)
    }
    var started: LocalMember?
    do {
      try tls.createAutomatic(logger: logger)
      let local = try LocalMember(
        files,
        machine,
        log,
        configuration,
        results: loops,
        peerRequests: peerRequests.requests,
        peerHTTP: peerRequests,
        peerTLS: tls.peer,
        logger: logger
      )
      started = local
      context = try MemberContext(
        local,
        files,
        configuration,
        tokens: tokens,
        renewer: tls.renewer,
        standby: start.standby.map { Standby($0, local, files) },
        audit: audit
      )
    } catch {
      started?.stopReplica()
      files.base.close()
      if let started { Task { await started.stopPeers() } }
      throw error
    }
    audit?.start(metrics: context.metrics)
    let backup = BackupSwitch(start.standby == nil ? target : nil, configuration, context)
    settings = SettingFollower(configuration, context, loops: loops, backup: backup)
    clientPort = ClientPort(context.local)
    server = RPCServer(
      group: group,
      configuration: RPCServerConfiguration(source, gauge: context.memory),
      httpHandler: HostFilter(clientPort, hosts: source.hostWhitelist)
    ) { logger.warning("client connections are refused", metadata: ["reason": "\($0)"]) }
    self.configuration = configuration
    self.tls = tls
    self.group = group
  }

  // MARK: Serve

  /// Returns the bound addresses once the member serves clients. When this throws, the run is closed, and must not be stopped.
  func serve(levelControl: LogLevelControl?) async throws -> ClientListeners.Bound {
    do {
      let isReady = OneShot<Bool>()
      defer { isReady.give(false) }
      let revocations = tls.client.map { RevocationFollower(local, tls: $0) }
      let listeners: ClientListeners = try await startServices(levelControl, revocations, isReady)
      let bound: ClientListeners.Bound = try await listen(with: listeners, revocations)
      local.status.integrity.endRepair()
      local.advance(to: .serving)
      isReady.give(true)
      health.follow(local.readiness)
      local.logger.log(.serves, StartupLogLine.fields(configuration, local, bound: bound))
      local.logger.log(.serviceStatus, ["service": "", "status": "SERVING"])
      return bound
    } catch {
      await server.drain(timeout: .zero)
      // A task of its own, because cancellation must not cut it short.
      await Task { await close() }.value
      throw error
    }
  }

  /// Installs the handlers of all ports, and starts the background jobs.
  private func startServices(
    _ levelControl: LogLevelControl?,
    _ revocations: RevocationFollower?,
    _ isReady: OneShot<Bool>
  ) async throws -> ClientListeners {
    let source: ServerConfiguration = configuration.source
    let expiry: CertificateExpiry = tls.makeExpiry()
    let process = ProcessReporter(context, loops)
    let observations = try CallObservationFactory(
      source,
      group: group,
      metrics: context.metrics,
      logger: context.logger
    )
    let relocation = Relocation(local, configuration, tls: tls.peer)
    let ownReporter = MemberReporter(
      context,
      configuration,
      certificates: expiry,
      process: process,
      relocation: relocation,
      safeguards: tls.safeguards,
      clusterSettings: settings,
      backup: { [settings] in settings.backup.archiver?.report }
    )
    let reporter = ClusterReporter(ownReporter)
    let endpoints: OperatorEndpoints = makeEndpoints(levelControl, expiry, process, reporter)
    let v2: V2API = installHTTPHandlers(endpoints)
    try await loops.start(
      on: server,
      context,
      health: health,
      waiting: waiting,
      reporter: reporter,
      settings: settings,
      observations
    )
    let v2TakeOver = try V2TakeOver(
      local,
      v2.storeImport,
      context.settings,
      context.files.directory,
      hasPrefixFlag: !source.v2Prefix.isEmpty
    )
    peerRequests.install(
      PeerRequestHandler.Parts(
        member: context,
        port: PeerPort(member: local, endpoints: endpoints),
        v2TakeOver: v2TakeOver,
        reporter: ownReporter,
        loops: loops,
        settings: settings
      )
    )
    // Before the member is ready: it may need the defragmenter to free disk space first.
    var all: [BackgroundJobs.Job] = local.jobs + context.jobs(source) + tls.jobs(of: local, expiry)
    all += [settings.run, reporter.run, loops.load.run, observations.exportSpans, relocation.run]
    all.append(PeerSearch(local, configuration, tls: tls.peer, renewer: tls.renewer).run)
    all.append(OpenFilesMonitor(logger: local.logger).run)
    if let revocations { all.append(revocations.run) }
    if let publisher = FlagPublisher(local, source) { all.append(publisher.run) }
    all.append { [fatal = local.fatal] in
      guard await isReady.wait() else { return }
      await concurrently {
        await process.crashes.run(fatal)
      } and: {
        await v2TakeOver.run()
        await v2.run()
      }
    }
    jobs.start(all)
    return ClientListeners(
      server: server,
      configuration: configuration,
      tls: tls,
      metricsHandler: endpoints.forMetricsPort,
      logger: local.logger
    )
  }

  private func makeEndpoints(
    _ levelControl: LogLevelControl?,
    _ expiry: CertificateExpiry,
    _ process: ProcessReporter,
    _ reporter: ClusterReporter
  ) -> OperatorEndpoints {
    OperatorEndpoints(
      member: local,
      standby: context.standby,
      read: LivenessRead(context),
      space: context.space,
      metrics: MetricsPage(
        recorded: context.metrics,
        collector: MemberCollector(
          member: context,
          loops: loops,
          process: process,
          certificates: expiry,
          settings: settings,
          reporter: reporter
        ),
        v2Counters: { [weak clientPort] in clientPort?.v2Counters ?? V2Counters() }
      ),
      logLevel: levelControl.map { LogLevelEndpoint(control: $0, member: context) }
    )
  }

  /// Returns the v2 API even if it is not served, because a take-over imports its keys, and they expire.
  private func installHTTPHandlers(_ endpoints: OperatorEndpoints) -> V2API {
    clientPort.serve(endpoints)
    if configuration.source.enableGRPCGateway {
      let limits = GatewayLimits(memory: configuration.source.memory)
      clientPort.serve(
        JSONGatewayHandler(services: ServiceDescriptor.all, server: server, limits: limits)
      )
    }
    let layout = KeyLayout(prefix: configuration.source.v2Prefix)
    let v2 = V2API(
      host: V2MemberHost(member: context, layout: layout),
      client: RPCClient(calling: server, as: CallerIdentity(commonName: "root")),
      layout: layout,
      operationsMax: context.settings.transactionOperationsMax
    )
    if configuration.source.enableV2 { clientPort.serve(v2) }
    return v2
  }

  /// Binds all addresses. Those for peers, metrics and health checks come first, because they must
  /// be answered while the member waits for others; those for clients follow when the member is
  /// ready. A member under repair binds them at once for its liveness probes, and rejects calls there.
  /// A restarted member that finds no leader binds them after a while, and serves only reports; a diverged one, at once.
  private func listen(
    with listeners: ClientListeners,
    _ revocations: RevocationFollower?
  ) async throws -> ClientListeners.Bound {
    let waits = StartWaits(local)
    health.follow(local.readiness)
    let metricsAddresses: [String] = try await listeners.bindMetrics()
    var early: ClientListeners.Bound?
    revocations?.update()
    if local.status.integrity.divergence != nil { local.advance(to: .reportsOnly) }
    if local.status.integrity.isRepairing || local.servesReportsOnly {
      early = try await listeners.bind()
    }
    try await waits.whileRepairIsDelayed()
    let peerAddresses: [String] = try await local.listenForPeers(on: configuration.peerListeners)
    try await waits.whileDiverged()
    try await waits.untilRepaired()
    if let standby = context.standby {
      try await standby.waitUntilServable(checkFailure: waits.checkFailure)
    } else {
      try await waits.untilReady {
        guard early == nil else { return }
        local.advance(to: .reportsOnly)
        local.logger.warning("there is no leader: the client port serves only martletctl status")
        early = try await listeners.bind()
      }
    }
    try await prepareForClients(waits)
    revocations?.update()
    context.space.willServe()
    local.logger.log(.published, StartupLogLine.publishedFields(local))
    for warning in configuration.transportSecurityWarnings { local.logger.warning("\(warning)") }
    var bound = if let early { early } else { try await listeners.bind() }
    bound.peers = peerAddresses
    bound.metrics = metricsAddresses
    return bound
  }

  /// The steps between catching up with the cluster and serving.
  private func prepareForClients(_ waits: StartWaits) async throws {
    local.place.noteReady()
    await FlagPublisher(local, configuration.source)?.begin()
    await settings.begin()
    if let standby = context.standby, let renewer = tls.renewer {
      try await renewer.awaitAuthorities(ofStandby: local) {
        try waits.checkFailure()
        return try await standby.catchUp()
      }
    }
    try await FirstStart(local, configuration, tls.renewer)
      .complete(checkFailure: waits.checkFailure)
    guard context.standby == nil,
      FeatureGates.isOn(FeatureGates.initialCorruptCheck, in: configuration.source.featureGates)
    else { return }
    try await HashChecker(member: local).checkBeforeServing()
    try await StoreChecker(local, hasher: context.hasher).checkBeforeServing()
  }

  // MARK: Stop

  /// Suspends until this run must be stopped. Returns nil if the task is cancelled first.
  func waitForEnd() async -> End? {
    let latches: [FailureLatch] = [local.fatal, context.memoryMonitor.restart]
    let first: String? = await withTaskGroup(of: String?.self) { group in
      for latch in latches { group.addTask { await latch.wait() } }
      defer { group.cancelAll() }
      return await group.next() ?? nil
    }
    guard let first else { return nil }
    guard let failure = local.fatal.reason else {
      local.logger.warning("\(first)")
      return .restart
    }
    return local.diagnosis != nil || isPromoted ? .restart : .failure(failure)
  }

  /// Stops a run that serves: hands its duties to the others, lets the calls in flight finish, and closes it.
  func stop() async {
    local.advance(to: .stopping)
    health.follow(local.readiness)
    jobs.cancel()
    if local.status.integrity.damage == nil { await drain() } else { await drainDamaged() }
    await close()
  }

  private func drain() async {
    if let archiver = settings.backup.archiver {
      try? await BlockingWork.run(name: "martlet-stop", archiver.prepareHandover)
    }
    await checkpointLeases()
    await local.handOverLeadership()
    // Waiting calls for locks and elections remove their keys, for which they need the services.
    await waiting.stop()
    // Watch streams do not end by themselves.
    loops.endWatches()
    await server.drain(timeout: .seconds(EmbeddedMember.drainSeconds))
    if let archiver = settings.backup.archiver {
      try? await BlockingWork.run(name: "martlet-stop", archiver.finish)
    }
    await flush()
  }

  /// Nothing is flushed, and clients retry their calls at other members.
  private func drainDamaged() async {
    loops.endWatches()
    await local.handOverLeadership()
    // A scrub may be what found the damage, and its client needs the response.
    while context.scrubber.hasRequests, await Task.pause(for: .milliseconds(1)) {}
    await server.drain(timeout: Self.damagedDrainTimeout)
    await waiting.stop()
  }

  /// If this member is the leader, writes the remaining TTL of each lease to the log, so that the next leader, or
  /// this member after a restart, does not give the leases their full TTL again.
  private func checkpointLeases() async {
    guard let index = await local.replica.call(.checkpointAllLeases()) ?? nil else { return }
    _ = await local.status.wait(atMost: Self.checkpointTimeout) { [status = local.status] in
      status.current.applied >= index || status.current.role != .leader
    }
  }

  /// Flushes the store for the last time, so that a restart need not replay the log.
  private func flush() async {
    let result = await local.replica.ask(ifStopped: .failure(.stopped)) { .finish($0) }
    guard case .failure(let error) = result else { return }
    local.logger.warning(
      "final flush failed; the log will be replayed at the next start",
      metadata: ["cause": "\(error)"]
    )
  }

  /// Ends the connections to peers, the background jobs and the threads, closes the files, and returns the event loops.
  private func close() async {
    settings.backup.stop()
    // Jobs may wait for calls to peers, which end when the connections close.
    await local.stopPeers()
    await jobs.stop()
    peerRequests.install(nil)
    // On a hung disk this blocks, and the deadline of the stop needs the threads of Swift's tasks.
    await BlockingWork.runToEnd(name: "martlet-stop") { [context] in
      context.passwords.stop()
      context.readers.stop()
      context.local.stopReplica()
      context.files.close(context.local.tasks)
    }
    loops.removeAll()
    await context.audit?.stop()
    // These break reference cycles, by which every repair would leak a member.
    await loops.removeServices()
    clientPort.stopServing()
    EventLoops.release(group)
  }
}
