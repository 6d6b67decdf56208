import Logging
import MartletBase
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletSockets
import MartletStorage
import NIOCore

/// A server of etcd's API that stores no data: it forwards calls to the servers of a cluster, and
/// combines watches and lease renewals of different clients. All calls are handled on one event loop.
final class GRPCProxy: Sendable {
  /// Background work, which runs until it is cancelled.
  typealias Job = @Sendable () async -> Void

  let upstream: Upstream
  private let configuration: ProxyConfiguration
  private let server: RPCServer
  private let proxy: ProxyLoop
  private let health = HealthStatus()
  private let logger: Logger

  /// Does not connect or bind anything yet. `endpoints` must not be empty. One event loop of the group
  /// is used.
  init(
    _ configuration: ProxyConfiguration,
    endpoints: [UpstreamEndpoint],
    ownUser: CertificateUser?,
    group: any EventLoopGroup,
    logger: Logger
  ) {
    self.configuration = configuration
    self.logger = logger
    let eventLoop = group.next()
    let memory = ProxyMemory(MemoryPlan(.read(), statedBytes: configuration.memoryLimitBytes))
    upstream = Upstream(
      endpoints: endpoints,
      configuration: configuration.client(memory),
      memory: memory,
      ownUser: ownUser,
      eventLoop: eventLoop,
      logger: logger
    )
    proxy = ProxyLoop(configuration, upstream: upstream)
    server = RPCServer(
      group: eventLoop,
      configuration: configuration.server(memory),
      httpHandler: ProxyEndpoints(proxy: proxy)
    ) { reason in
      logger.warning("connections are refused", metadata: ["reason": "\(reason)"])
    }
  }

  /// Serves while `body` runs, which calls `listen`. The jobs, and the proxy's registration if it is
  /// configured, run in one task group meanwhile. Afterwards, removes the registration, waits at most
  /// `drainTimeout` for the open calls to end, and closes all connections.
  func run(jobs: [Job], _ body: () async throws -> Void) async throws {
    try await server.start { [proxy, health] loop in
      proxy.upstream.onTurnEnded = { [unowned loop] in loop.flush() }
      loop.register(ProxyDispatcher(proxy: proxy))
      HealthResponder.register(on: loop, health)
      Reflection.register(on: loop)
    }
    let result = await withDiscardingTaskGroup(returning: Result<Void, any Error>.self) { tasks in
      tasks.addTask { await self.followMemoryLimit() }
      for job in jobs { tasks.addTask { await job() } }
      if !configuration.resolverPrefix.isEmpty {
        let registrar = Registrar(configuration: configuration, upstream: upstream, logger: logger)
        tasks.addTask { await registrar.run() }
      }
      defer {
        health.setAll(.notServing)
        tasks.cancelAll()
      }
      do { return .success(try await body()) } catch { return .failure(error) }
    }
    await server.drain(timeout: configuration.drainTimeout)
    try? await upstream.eventLoop.submit { [upstream] in upstream.shutdown() }.get()
    logger.info("the proxy has stopped")
    try result.get()
  }

  /// Runs until the task is cancelled.
  private func followMemoryLimit() async {
    while await Task.waitForTick(every: .seconds(1)) {
      guard let plan = upstream.memory.gauge.poll() else { continue }
      upstream.eventLoop.execute { self.proxy.follow(plan) }
      logger.notice(
        "the memory limit has changed",
        metadata: ["memory-limit-bytes": "\(plan.limitBytes ?? 0)"]
      )
    }
  }

  /// Binds an address, and returns the address that was bound. Unless it `servesCalls`, it has only
  /// /metrics and /health.
  func listen(
    on address: RPCAddress,
    servesCalls: Bool = true,
    setup: ChannelSetup?
  ) async throws(ListenFailure) -> SocketAddress? {
    var options = ListenerOptions()
    options.servesCalls = servesCalls
    options.isSecure = setup != nil
    do {
      return try await server.listen(on: address, options: options, setup: setup)
    } catch {
      throw ListenFailure(address: address.description, error)
    }
  }
}

extension ProxyConfiguration {
  /// How much longer than `sendBytesMax` a client's message may be before it is rejected while it
  /// is received.
  private static let overheadBytes = 512 << 10
  /// The largest window that HTTP/2 allows. All calls share one connection, and those with slow clients
  /// must not use up its window and thereby block the others.
  private static let windowBytes: UInt32 = (1 << 31) - 1
  private static let streamWindowBytes: UInt32 = 1 << 20

  func server(_ memory: ProxyMemory) -> RPCServerConfiguration {
    var server = RPCServerConfiguration(memory: memory.plan)
    server.messageBytesMax = sendBytesMax + Self.overheadBytes
    server.concurrentStreamsMax = concurrentStreamsMax
    server.memoryGuard = memory.memoryGuard
    server.keepaliveMinTime = keepaliveMinTime
    server.keepaliveInterval = keepaliveInterval
    server.keepaliveTimeout = keepaliveTimeout
    return server
  }

  func client(_ memory: ProxyMemory) -> RPCClientConfiguration {
    var client = RPCClientConfiguration()
    client.messageBytesMax = min(receiveBytesMax, memory.plan.proxyResponseBytesMax)
    client.mayGather = { memory.hasRoom(for: $0) }
    client.connectTimeout = connectTimeout
    // Other endpoints are tried meanwhile, so a busy member may take longer.
    client.handshakeTimeout = connectTimeout * 4
    client.keepaliveInterval = upstreamKeepaliveInterval
    client.keepaliveTimeout = upstreamKeepaliveTimeout
    client.pingsWithoutCalls = pingsIdleUpstreams
    client.connectionWindowBytes = Self.windowBytes
    client.streamWindowBytes = Self.streamWindowBytes
    return client
  }
}
