package import Logging
import MartletProto
package import MartletRPC
package import NIOCore
import NIOPosix
import Synchronization

/// A server of etcd's API that stores no data: it forwards calls to the servers of a cluster, and
/// combines watches and lease renewals of different clients. All calls are handled on one event loop.
///
/// Thread-safe. Call `start`, then `listen`, and `stop` at the end.
package final class GRPCProxy: Sendable {
  private let configuration: ProxyConfiguration
  private let server: RPCServer
  private let upstream: Upstream
  private let proxy: ProxyLoop
  private let registrar: Registrar?
  private let endpointSync: EndpointSync?
  private let endpoints: ProxyEndpoints
  private let health = HealthStatus()
  private let logger: Logger
  /// Background tasks that run until the proxy stops.
  private let companions = Mutex<[Task<Void, Never>]>([])

  /// Does not connect or bind anything yet. `endpoints` must not be empty. One event loop of the group
  /// is used. `makeEndpoints` turns the addresses that the cluster's members publish into endpoints;
  /// without it, the endpoints never change.
  package init(
    configuration: ProxyConfiguration,
    endpoints: [ProxyEndpoint],
    group: any EventLoopGroup,
    logger: Logger,
    makeEndpoints: (@Sendable ([String]) throws -> [ProxyEndpoint])? = nil
  ) {
    self.configuration = configuration
    self.logger = logger
    let eventLoop = group.next()
    let proxyLoop = ProxyLoopReference()
    self.endpoints = ProxyEndpoints(proxyLoop: proxyLoop)
    server = RPCServer(
      group: eventLoop,
      configuration: configuration.server,
      httpHandler: self.endpoints
    ) { reason in
      logger.warning("connections are refused", metadata: ["reason": "\(reason)"])
    }
    upstream = Upstream(
      endpoints: endpoints.map(UpstreamEndpoint.init),
      configuration: configuration.client,
      eventLoop: eventLoop,
      logger: logger
    )
    let loop = server.loops[0]
    proxy = ProxyLoop(configuration, upstream: upstream, loop: loop)
    proxyLoop.open(proxy, eventLoop)
    registrar =
      configuration.resolverPrefix.isEmpty
      ? nil : Registrar(configuration, upstream: upstream, logger: logger)
    if let interval = configuration.endpointSyncInterval, let makeEndpoints {
      endpointSync = EndpointSync(
        interval: interval,
        upstream: upstream,
        logger: logger,
        makeEndpoints: makeEndpoints
      )
    } else {
      endpointSync = nil
    }
  }

  /// Starts the services, and registers the proxy if the configuration asks for it.
  package func start() async throws {
    let (proxy, health) = (proxy, health)
    try await server.start { loop in
      loop.register(ProxyDispatcher(proxy: proxy))
      HealthResponder.register(on: loop, health)
      Reflection.register(on: loop)
    }
    registrar?.start()
    endpointSync?.start()
  }

  /// Binds an address, and returns the address that was bound. Throws the system's error when that
  /// fails.
  @discardableResult
  package func listen(
    on address: RPCAddress,
    setup: RPCServer.ChannelSetup? = nil
  ) async throws -> SocketAddress? {
    var options = ListenerOptions()
    options.isSecure = setup != nil
    return try await server.listen(on: address, options: options, setup: setup)
  }

  /// Binds an address that serves only /metrics and /health.
  @discardableResult
  package func listenForMetrics(
    on address: RPCAddress,
    setup: RPCServer.ChannelSetup? = nil
  ) async throws -> SocketAddress? {
    var options = ListenerOptions()
    options.servesCalls = false
    options.isSecure = setup != nil
    return try await server.listen(on: address, options: options, setup: setup)
  }

  /// Runs `work` in a task, which `stop` cancels.
  package func runUntilStop(_ work: @escaping @Sendable () async -> Void) {
    let task = Task { await work() }
    companions.withLock { $0.append(task) }
  }

  /// Removes the registration, waits at most `drainTimeout` for the open calls to end, and closes all
  /// connections.
  package func stop() async {
    health.setAll(.notServing)
    endpointSync?.stop()
    for task in companions.withLock({ $0 }) { task.cancel() }
    await registrar?.stop()
    await server.drain(timeout: configuration.drainTimeout)
    let upstream = upstream
    try? await upstream.eventLoop.submit { upstream.shutdown() }.get()
    logger.info("the proxy has stopped")
  }
}

/// A server of the cluster behind the proxy.
package struct ProxyEndpoint: Sendable {
  package let address: RPCAddress
  /// Sets up TLS on connections to the server; nil when they are not encrypted.
  package let setup: RPCServer.ChannelSetup?
  /// The same for HTTP/1 requests.
  var pageSetup: RPCServer.ChannelSetup?

  package init(address: RPCAddress, setup: RPCServer.ChannelSetup? = nil) {
    self.address = address
    self.setup = setup
  }
}

extension UpstreamEndpoint {
  init(_ endpoint: ProxyEndpoint) {
    self.init(address: endpoint.address, setup: endpoint.setup, pageSetup: endpoint.pageSetup)
  }
}

extension ProxyConfiguration {
  /// How much longer than `sendBytesMax` a client's message may be before it is refused while it is
  /// received.
  private static let overheadBytes = 512 << 10
  /// The largest window that HTTP/2 allows. All calls share one connection, and those with slow clients
  /// must not use up its window and thereby block the others.
  private static let windowBytes: UInt32 = (1 << 31) - 1
  private static let streamWindowBytes: UInt32 = 1 << 20

  var server: RPCServerConfiguration {
    var server = RPCServerConfiguration()
    server.messageBytesMax = sendBytesMax + Self.overheadBytes
    server.concurrentStreamsMax = concurrentStreamsMax
    server.keepaliveMinTime = keepaliveMinTime
    server.keepaliveInterval = keepaliveInterval
    server.keepaliveTimeout = keepaliveTimeout
    return server
  }

  var client: RPCClientConfiguration {
    var client = RPCClientConfiguration()
    client.messageBytesMax = receiveBytesMax
    client.connectTimeout = connectTimeout
    client.keepaliveInterval = upstreamKeepaliveInterval
    client.keepaliveTimeout = upstreamKeepaliveTimeout
    client.pingsWithoutCalls = pingsIdleUpstreams
    client.connectionWindowBytes = Self.windowBytes
    client.streamWindowBytes = Self.streamWindowBytes
    return client
  }
}
