import Logging
import MartletArchiver
import MartletAuth
import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletEvents
import MartletInternalProto
import MartletJSONGateway
import MartletLog
import MartletMVCC
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletReplica
import MartletServices
import MartletStandby
import MartletStorage
import MartletTLS
import MartletTelemetry
import MartletThreads
import MartletV2Keys
import NIOCore
import NIOPosix
import Synchronization

// The start of a member whose files are open: its services, listeners and readiness.
extension MemberRuntime {
  /// The time between two log messages of a member that is not ready yet.
  private static let readyWarningInterval = Duration.seconds(10)
  /// How soon a member that is not ready yet notices that it has failed.
  private static let failureCheckInterval = Duration.milliseconds(200)
  /// The election timeouts without a leader after which a restarted member opens its client port for reports.
  private static let leaderlessTimeoutsMax = 5

  /// Registers the services on every event loop and binds all addresses, those for clients once the
  /// member is ready. Also starts the background jobs. Returns the server and the bound addresses.
  func serve(
    on group: MultiThreadedEventLoopGroup,
    _ configuration: ResolvedConfiguration,
    levelControl: LogLevelControl?
  ) async throws -> (server: RPCServer, bound: ClientListeners.Bound) {
    let process = ProcessReporter(context, loops)
    let observations = try CallObservationFactory(
      configuration.source,
      group: group,
      metrics: context.metrics,
      logger: context.logger
    )
    let relocation = Relocation(local, configuration, tls: peerTLS)
    let ownReporter = MemberReporter(
      context,
      configuration,
      directory: member.directory,
      certificates: certificateExpiry,
      process: process,
      relocation: relocation,
      place: member.place,
      safeguards: configuration.oldAccess == nil
        ? Safeguards(configuration.source, client: tls, peer: peerTLS?.server)
        : Safeguards(configuration.source, client: formerTLS, peer: peerTLS?.server.former),
      clusterSettings: settings,
      backup: { [settings] in settings.backup.archiver?.report },
      standby: { [standby = context.standby] in standby?.report }
    )
    let reporter = ClusterReporter(ownReporter)
    let endpoints = makeEndpoints(levelControl, process, reporter)
    let (server, v2) = makeServer(on: group, configuration, endpoints)
    try await loops.start(
      on: server,
      context,
      health: health,
      waiting: waiting,
      reporter: reporter,
      settings: settings,
      observations
    )
    let listeners = ClientListeners(
      server: server,
      configuration: configuration,
      tls: tls,
      formerTLS: formerTLS,
      metricsHandler: endpoints.readOnly,
      logger: context.logger
    )
    do {
      let v2TakeOver = try V2TakeOver(
        local,
        v2.storeImport,
        context.settings,
        member.directory,
        hasPrefixFlag: !configuration.source.v2Prefix.isEmpty
      )
      requestHandler.install(
        PeerRequestHandler.Parts(
          port: PeerPort(member: local, endpoints: endpoints),
          place: member.place,
          leases: context.leaderLeases,
          hasher: hasher,
          v2TakeOver: v2TakeOver,
          metrics: context.metrics,
          reporter: ownReporter,
          registrar: context.registrar,
          load: loops.load,
          settings: settings,
          limits: { [loops, context] in loops.limiter.list(at: context) }
        )
      )
      // Before the member is ready: it may need the defragmenter to free disk space first.
      let isReady = OneShot<Bool>()
      defer { isReady.give(false) }
      var jobs: [BackgroundJobs.Job] = [reporter.run, loops.load.run, observations.exportSpans]
      jobs += [
        member.place.run, relocation.run,
        PeerSearch(local, configuration, tls: peerTLS, renewer: renewer).run,
      ]
      if let standby = context.standby { jobs.append(standby.run) }
      startJobs(configuration.source, adding: jobs) { [fatal = member.fatal] in
        guard await isReady.wait() else { return }
        await concurrently {
          await process.crashes.run(fatal)
        } and: {
          await v2TakeOver.run()
          await v2.run()
        }
      }
      let bound = try await listen(listeners, configuration)
      local.status.integrity.endRepair()
      local.didStart()
      isReady.give(true)
      health.follow(local.readiness)
      return (server, bound)
    } catch {
      await server.drain(timeout: .zero)
      throw error
    }
  }

  private func makeEndpoints(
    _ levelControl: LogLevelControl?,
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
          certificates: certificateExpiry,
          settings: settings,
          reporter: reporter
        ),
        v2Counters: { [weak self] in self?.clientPort.withLock { $0 }?.v2Counters ?? V2Counters() }
      ),
      logLevel: levelControl.map { LogLevelEndpoint(control: $0, member: context) }
    )
  }

  /// The server of the client port with its plain HTTP handlers. It has no services yet.
  private func makeServer(
    on group: MultiThreadedEventLoopGroup,
    _ configuration: ResolvedConfiguration,
    _ endpoints: OperatorEndpoints
  ) -> (RPCServer, V2API) {
    let clientPort = ClientPort(endpoints)
    self.clientPort.withLock { $0 = clientPort }
    let server = RPCServer(
      group: group,
      configuration: serverConfiguration(configuration.source),
      httpHandler: HostFilter(clientPort, hosts: configuration.source.hostWhitelist)
    ) { [logger = context.logger] reason in
      logger.warning("client connections are refused", metadata: ["reason": "\(reason)"])
    }
    if configuration.source.enableGRPCGateway {
      let limits = GatewayLimits(memory: configuration.source.memory)
      clientPort.serve(
        JSONGatewayHandler(services: ServiceDescriptor.all, server: server, limits: limits)
      )
    }
    let v2Layout = KeyLayout(prefix: configuration.source.v2Prefix)
    let v2 = V2API(
      host: V2MemberHost(member: context, layout: v2Layout),
      client: RPCClient(calling: server, as: CallerIdentity(commonName: "root")),
      layout: v2Layout,
      operationsMax: context.settings.transactionOperationsMax
    )
    if configuration.source.enableV2 { clientPort.serve(v2) }
    return (server, v2)
  }

  /// Binds all addresses. Those for peers, metrics and health checks come first, because they must
  /// be answered while the member waits for others; those for clients follow when the member is
  /// ready. A member under repair binds them at once for its liveness probes, and rejects calls there.
  /// A restarted member that finds no leader binds them after a while, and serves only reports; a diverged one, at once.
  private func listen(
    _ listeners: ClientListeners,
    _ configuration: ResolvedConfiguration
  ) async throws -> ClientListeners.Bound {
    health.follow(local.readiness)
    let metricsAddresses = try await listeners.bindMetrics()
    var early: ClientListeners.Bound?
    revocations?.update()
    local.servesReportsOnly = local.status.integrity.divergence != nil
    if local.status.integrity.isRepairing || local.servesReportsOnly {
      early = try await listeners.bind()
    }
    let peerAddresses = try await member.listenForPeers(configuration)
    try await member.waitWhileDiverged()
    try await member.waitForRepair()
    try await context.standby?.waitUntilServable(checkFailure: checkFailure)
    try await waitUntilReady(seconds: EmbeddedMember.readySecondsMax) {
      guard early == nil else { return }
      local.servesReportsOnly = true
      context.logger.warning("there is no leader: the client port serves only martletctl status")
      early = try await listeners.bind()
    }
    member.place.noteReady()
    await FlagPublisher(local, configuration.source)?.begin()
    await settings.begin()
    if let standby = context.standby, let renewer {
      try await renewer.awaitAuthorities(ofStandby: local) {
        try checkFailure()
        return try await standby.catchUp()
      }
    }
    try await FirstStart(local, configuration, renewer).complete(checkFailure: checkFailure)
    if context.standby == nil,
      FeatureGates.isOn(
        FeatureGates.initialCorruptCheck,
        in: configuration.source.featureGates
      )
    {
      try await HashChecker(member: local).checkBeforeServing()
      try await StoreChecker(local, hasher: hasher).checkBeforeServing()
    }
    revocations?.update()
    context.space.willServe()
    logPublished()
    for warning in configuration.transportSecurityWarnings {
      context.logger.warning("\(warning)")
    }
    var bound = if let early { early } else { try await listeners.bind() }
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
        "local-member-id": "\(context.memberID)", "cluster-id": "\(local.clusterID)",
        "local-member-attributes": "{Name:\(own?.name ?? "") ClientURLs:[\(urls)]}",
      ]
    )
  }

  private func serverConfiguration(_ source: ServerConfiguration) -> RPCServerConfiguration {
    var configuration = RPCServerConfiguration(memory: source.memory)
    let advertised: [String] = source.advertiseClientURLs.compactMap { try? ServerURL($0).host }
    configuration.browsers = BrowserPolicy(
      origins: source.cors,
      ownHosts: advertised + source.hostWhitelist
    )
    configuration.messageBytesMax = source.maxRequestBytes + EmbeddedMember.requestOverheadBytes
    // In JSON, bytes are encoded as base64, which takes four characters for three bytes.
    configuration.httpBodyBytesMax =
      configuration.messageBytesMax / 3 * 4 + EmbeddedMember.requestOverheadBytes
    configuration.concurrentStreamsMax = UInt32(
      min(source.maxConcurrentStreams, Int(configuration.concurrentStreamsMax))
    )
    configuration.bufferedBytesPerConnectionMax = source.limits.connectionBufferedBytesMax
    configuration.memoryGuard = source.memory.processLimitBytes.map { limitBytes in
      let loopCount: Int = source.memory.eventLoopCount
      return MemoryGuard(
        memory: source.memory,
        policy: { [gauge = context.memory] in
          MemoryPolicy(limitBytes: gauge.plan.processLimitBytes ?? limitBytes, loopCount: loopCount)
        },
        usedBytes: { Heap.anonymousBytes },
        release: { Heap.shrink() }
      )
    }
    configuration.keepaliveMinTime = TimeAmount(source.grpcKeepAliveMinTime)
    configuration.keepaliveInterval = Self.timeAmount(source.grpcKeepAliveInterval)
    configuration.keepaliveTimeout = Self.timeAmount(source.grpcKeepAliveTimeout)
    return configuration
  }

  /// A flag's 0 means "never", for which a year is long enough.
  private static func timeAmount(_ duration: Duration) -> TimeAmount {
    duration == .zero ? .hours(24 * 365) : TimeAmount(duration)
  }

  /// Suspends until there is a leader, the cluster is at the minimum feature level, this member has published its name and
  /// client URLs through the log, and it has applied what the cluster had acknowledged. If it served earlier, a
  /// client's request could come back in the leader's snapshot, which has no responses, and the
  /// client would wait in vain.
  ///
  /// A single-member cluster throws `StartError.notReady` after `seconds`; a member with peers
  /// waits for them without limit. `whenLeaderless` is called repeatedly while a member with log
  /// entries has long been without a leader.
  private func waitUntilReady(seconds: Int, whenLeaderless: () async throws -> Void) async throws {
    guard context.standby == nil else { return }
    let begin = ContinuousClock.now
    let leaderlessMax =
      Duration.nanoseconds(local.electionTimeoutNanoseconds) * Self.leaderlessTimeoutsMax
    var lastWarning = begin
    var lastNormal = begin
    while true {
      let isPublished = await context.status.wait(atMost: Self.failureCheckInterval) { [context] in
        let members = context.status.memberList
        guard context.status.hasLeader, context.status.featureLevel >= .minimum,
          let own = members[context.memberID]
        else { return false }
        // Founding members have their names from the start, so only the client URLs show that this
        // member has published itself.
        return !own.clientURLs.isEmpty
      }
      let members = context.status.memberList
      if members.members.count > 1 {
        if isPublished, await local.waitUntilUpToDate() { return }
        // It is normal for the founders of a cluster, whose logs are empty, to wait for each other.
        if local.status.hasLeader || local.status.current.lastIndex == .zero { lastNormal = .now }
        if .now >= lastNormal + leaderlessMax { try await whenLeaderless() }
      } else {
        if isPublished { return }
        guard .now < begin + .seconds(seconds) else { throw StartError.notReady(seconds: seconds) }
      }
      if .now >= lastWarning + Self.readyWarningInterval {
        lastWarning = .now
        let obstacle: String = await obstacleToReadiness()
        context.logger.warning(
          "not ready: \(obstacle)",
          metadata: [
            "leader": "\(context.status.current.leader)",
            "members": "\(members.members.map { "\($0.id)" }.joined(separator: ","))",
          ]
        )
      }
      try checkFailure()
      try Task.checkCancellation()
    }
  }

  private func obstacleToReadiness() async -> String {
    guard context.status.memberList.members.count > 1 else {
      return "waiting for the first write to the log"
    }
    guard context.status.hasLeader, await local.waitUntilUpToDate(),
      context.status.featureLevel < .minimum
    else { return "waiting for other members" }
    return UpgradePath.lowLevel
  }

  private func checkFailure() throws {
    guard let reason = member.fatal.reason else { return }
    throw member.isRemoved ? StartError.removed : StartError.failed(reason)
  }
}
