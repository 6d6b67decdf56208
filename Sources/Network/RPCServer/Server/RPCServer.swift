import MartletBase
package import MartletRPC
import MartletSockets
package import NIOCore
import NIOPosix
import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// Listening sockets, with one `RPCServerLoop` for each event loop of the group. A connection speaks
/// gRPC over HTTP/2, plain HTTP/2 or HTTP/1.1, as its client chooses.
///
/// Thread-safe; `start`, then `listen` any number of times, then `drain`.
package final class RPCServer: Sendable {
  package let configuration: RPCServerConfiguration
  /// One for each event loop of the group.
  package let loops: [RPCServerLoop]

  private let httpHandler: (any HTTPHandler)?
  private let group: any EventLoopGroup
  private let loopsByEventLoop: [ObjectIdentifier: RPCServerLoop]
  private let listeners = Mutex<[any Channel]>([])
  private let connectionCount = Atomic<Int>(0)
  private let userConnections: Mutex<UserConnections>
  private let evictor: ConnectionEvictor?
  private let refusals: RefusalReport
  private let localCallCount = Atomic<UInt>(0)

  /// Makes the loops; nothing is bound yet. `httpHandler` answers the requests that are not gRPC. `onRefusal`
  /// is called with the reason when connections are refused, and when they are cut off because of what their
  /// clients do; for each of the two at most once a minute.
  package init(
    group: any EventLoopGroup,
    configuration: RPCServerConfiguration = RPCServerConfiguration(),
    httpHandler: (any HTTPHandler)? = nil,
    onRefusal: @escaping @Sendable (_ reason: String) -> Void = { _ in }
  ) {
    self.group = group
    refusals = RefusalReport(onRefusal)
    self.configuration = configuration
    self.httpHandler = httpHandler
    loops = group.makeIterator().map { eventLoop in
      RPCServerLoop(eventLoop: eventLoop, configuration: configuration)
    }
    userConnections = Mutex(UserConnections(countMax: configuration.connectionsMax))
    evictor = configuration.evictsConnections ? ConnectionEvictor(loops: loops) : nil
    let cutOffs = RefusalReport(onRefusal)
    for loop in loops { loop.cutOffs = cutOffs }
    loopsByEventLoop = Dictionary(
      uniqueKeysWithValues: loops.map { (ObjectIdentifier($0.eventLoop), $0) }
    )
  }

  /// Runs `setUp` on each loop, for the registration of its services. Call once, before `listen`.
  package func start(_ setUp: @escaping @Sendable (RPCServerLoop) -> Void) async throws {
    for loop in loops {
      try await loop.eventLoop.submit { setUp(loop) }.get()
    }
  }

  private static let unsentBytesOption = NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)

  /// Binds a socket and accepts connections on it; port 0 lets the system choose. `setup` runs for each new
  /// channel, for TLS. Returns the address that was bound. Throws the system's error, as an `IOError`, when
  /// the address cannot be bound.
  @discardableResult
  package func listen(
    on address: RPCAddress,
    options: ListenerOptions = ListenerOptions(),
    setup: ChannelSetup? = nil
  ) async throws
    -> SocketAddress?
  {
    let role = ListenerRole(options, shared: httpHandler, browsers: configuration.browsers)
    var bootstrap = ServerBootstrap(group: group)
      .serverChannelOption(.backlog, value: configuration.backlog)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .serverChannelInitializer { [refusals] channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandler(AcceptPause(refusals))
        }
      }
      // TLS decrypts all reads of a turn into one buffer, which the connection keeps for as long as it is open.
      .childChannelOption(.maxMessagesPerRead, value: 1)
      .childChannelOption(.recvAllocator, value: GrowingReceiveBuffer())
      .childChannelInitializer { channel in
        self.admit(channel).flatMapThrowing { try self.accept(channel, role, setup) }
      }
    if options.reusesPort, case .host = address {
      bootstrap = bootstrap.serverChannelOption(
        .socketOption(NIOBSDSocket.Option(rawValue: SO_REUSEPORT)),
        value: 1
      )
    }
    let listener: any Channel
    switch address {
    case .host(let host, let port):
      listener =
        try await bootstrap
        .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
        .childChannelOption(.tcpOption(Self.unsentBytesOption), value: configuration.unsentBytesMax)
        .probingIdleConnections()
        .listen(host: host, port: port, leavesIPv6: options.leavesIPv6)
    case .unix(let path):
      listener =
        try await bootstrap
        .bind(unixDomainSocketPath: path, cleanupExistingSocketFile: true).get()
    }
    listeners.withLock { $0.append(listener) }
    return listener.localAddress
  }

  /// Stops accepting connections, lets running calls end for at most `timeout`, then closes all connections.
  package func drain(timeout: TimeAmount) async {
    let listeners = listeners.withLock { channels in
      defer { channels = [] }
      return channels
    }
    // This fails when the listener is closed already, which does no harm.
    for listener in listeners { try? await listener.close().get() }
    let ends = loops.map { loop in loop.eventLoop.flatSubmit { loop.drain(timeout: timeout) } }
    // The futures of `drain` do not fail.
    for end in ends { try? await end.get() }
    let stopped = loops.map { loop in loop.eventLoop.submit { loop.stopLocalCalls() } }
    for end in stopped { try? await end.get() }
  }

  /// The counters of all loops together.
  package func counters() async -> RPCCounters {
    var sum = RPCCounters()
    for loop in loops {
      guard let counters = try? await loop.eventLoop.submit({ loop.counters }).get() else {
        continue
      }
      sum.add(counters)
    }
    return sum
  }

  /// Counts a new connection. Fails if there is no capacity for it.
  private func admit(_ channel: any Channel) -> EventLoopFuture<Void> {
    let count = connectionCount.add(1, ordering: .relaxed).newValue
    channel.closeFuture.whenComplete { _ in
      self.connectionCount.subtract(1, ordering: .relaxed)
    }
    let excess: Int = count - configuration.connectionsMax
    guard excess > 0 else { return channel.eventLoop.makeSucceededVoidFuture() }
    guard let evictor, excess <= ConnectionEvictor.excessMax else {
      return channel.eventLoop.makeFailedFuture(refuse())
    }
    let peer: String = channel.remoteAddress?.text ?? ""
    return channel.eventLoop.makeFutureWithTask {
      guard await evictor.makeRoom(for: peer, excess: excess) else { throw self.refuse() }
    }
  }

  /// Counts a connection for the user of its certificate. Returns false if that user must leave the remaining ones to others.
  private func admit(_ channel: any Channel, of user: String) -> Bool {
    guard configuration.evictsConnections else { return true }
    guard userConnections.withLock({ $0.add(of: user) }) else {
      refusals.note(
        "the limit of \(configuration.connectionsMax) connections is nearly reached, and the user \(user) holds the most"
      )
      return false
    }
    channel.closeFuture.whenComplete { _ in
      self.userConnections.withLock { $0.remove(of: user) }
    }
    return true
  }

  private func refuse() -> ChannelError {
    refusals.note("the limit of \(configuration.connectionsMax) connections is reached")
    return .inappropriateOperationForState
  }

  private func accept(_ channel: any Channel, _ role: ListenerRole, _ setup: ChannelSetup?) throws {
    guard let loop = loopsByEventLoop[ObjectIdentifier(channel.eventLoop)] else {
      throw ChannelError.operationUnsupported
    }
    if configuration.memoryGuard != nil {
      try channel.pipeline.syncOperations.addHandler(ConnectionMeter(loop))
    }
    try setup?(channel)
    let detector = ProtocolDetector(loop: loop, listener: role, admitsUser: admit(_:of:))
    try channel.pipeline.syncOperations.addHandler(detector)
  }

  /// The event loop for a call that the process makes to itself: the calling one, or else each in
  /// turn.
  var loopForLocalCall: RPCServerLoop {
    if let own = MultiThreadedEventLoopGroup.currentEventLoop,
      let loop = loopsByEventLoop[ObjectIdentifier(own)]
    {
      return loop
    }
    let number = localCallCount.wrappingAdd(1, ordering: .relaxed).oldValue
    return loops[Int(number % UInt(loops.count))]
  }
}
