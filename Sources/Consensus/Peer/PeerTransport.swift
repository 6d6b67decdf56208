import Glibc
package import Logging
package import MartletBase
import MartletEventLoops
package import MartletInternalProto
package import MartletMembership
package import MartletProto
package import MartletRPC
package import MartletRPCServer
package import MartletRaft
import MartletReplica
package import MartletTLS
import NIOCore
import NIOPosix
import Synchronization

/// Connects a member with its peers: it listens on the peer port, and opens connections to the other
/// members.
///
/// Two streams lead to each peer, on connections of their own: one for messages with entries and one
/// for all else, so that no heartbeat or vote waits behind a long append. Messages that do not fit into
/// a peer's queue are dropped, since Raft sends them again. A peer's URLs come from the
/// member table and from the peer itself (`PeerDirectory`). While its port refuses connections, its own streams
/// serve as the way back (`ReturnStreams`).
///
/// Thread-safe. Use `listen`, `update` and `send`, and `stop` at the end.
package final class PeerTransport: Sendable {
  package let configuration: PeerConfiguration
  let handlers: PeerHandlers
  let logger: Logger
  let tls: PeerTLS?
  private let group: MultiThreadedEventLoopGroup
  private let server: RPCServer
  private let services = Mutex<[PeerCallService]>([])
  private let state: Mutex<State>
  let announcement = PeerAnnouncement()
  let returnStreams = ReturnStreams()
  /// The messages that `send` was given and the event loop has not taken yet.
  private let outbox = Mutex(Outbox())
  /// The bytes of messages that were passed to `PeerHandlers.received` and not reported to
  /// `took(bytes:)` yet.
  private let receivedBytes = Atomic<Int>(0)
  /// The causes for which callers were refused. Anybody can call and so fill this list, after which new
  /// causes are not logged; therefore it is cleared once a minute.
  let logOnce = LogOnce<String>(memoryNanoseconds: 60_000_000_000)

  private struct State {
    var directory: PeerDirectory
    var nodes: [MemberID: PeerNode] = [:]
    /// The counters of the same peers. They are kept when a peer's addresses change.
    var traffic: [MemberID: PeerTraffic] = [:]
    var prober: Task<Void, Never>?
    /// As they were last passed to `PeerHandlers.memoryLimits`.
    var memoryLimits: [MemberID: Int] = [:]
    var isStopped = false
    var hasService = false
  }

  private struct Outbox {
    var messages: [RaftMessage] = []
    /// Whether the event loop was asked to deliver the messages.
    var isDue = false
  }

  /// The messages of peers are little work, so one thread is enough and the cores stay free for others.
  /// `ReturnStreams` relies on it, since incoming and outgoing streams share it.
  private static let threadCount = 1

  /// Creates a transport that does not listen or connect yet. `httpHandler` answers requests on the
  /// peer port that are not gRPC. Throws `ThreadError`.
  package init(
    _ configuration: PeerConfiguration,
    handlers: PeerHandlers,
    tls: PeerTLS? = nil,
    httpHandler: (any HTTPHandler)? = nil,
    logger: Logger
  ) throws {
    self.configuration = configuration
    self.handlers = handlers
    self.tls = tls
    self.logger = logger
    state = Mutex(
      State(
        directory: PeerDirectory(
          ownID: configuration.memberID,
          advertised: configuration.advertisedURLs
        )
      )
    )
    group = try EventLoops.acquire(threadCount: Self.threadCount)
    server = RPCServer(
      group: group,
      configuration: configuration.server,
      httpHandler: httpHandler
    ) { reason in
      logger.warning("peer connections are refused", metadata: ["reason": "\(reason)"])
    }
  }

  static var now: UInt64 { NIODeadline.now().uptimeNanoseconds }

  // MARK: Listening

  /// Binds the addresses. Returns what was bound, such as `127.0.0.1:2380`. Throws `PeerListenError`.
  package func listen(on urls: [ServerURL]) async throws -> [String] {
    if !state.withLock({ exchange(&$0.hasService, with: true) }) {
      try await server.start { [self] loop in
        let service = PeerCallService(transport: self, loop: loop)
        loop.register(PeerDispatcher(service))
        services.withLock { $0.append(service) }
      }
      let prober = Task { [weak self] in
        while (try? await Task.sleep(for: Self.probeInterval)) != nil { await self?.probe() }
      }
      state.withLock { $0.prober = prober }
    }
    var bound: [String] = []
    for (index, url) in urls.enumerated() {
      let sharing = urls.indices.filter { urls[$0].sharesAddress(with: url) }
      // http:// and https:// URLs of one address share one socket.
      if let first = sharing.first, first < index { continue }
      let isSecure = sharing.contains { urls[$0].isSecure } || url.isSecure
      let isPlain = sharing.contains { !urls[$0].isSecure } || !url.isSecure
      do {
        bound.append(try await bind(url, of: urls, isSecure: isSecure, isPlain: isPlain))
      } catch {
        throw PeerListenError(address: url.description, reason: RPCServer.listenReason(error))
      }
    }
    return bound
  }

  private func bind(
    _ url: ServerURL,
    of urls: [ServerURL],
    isSecure: Bool,
    isPlain: Bool
  ) async throws -> String {
    var options = ListenerOptions()
    options.isSecure = isSecure && !isPlain
    options.leavesIPv6 = url.sharesPort(withIPv6In: urls)
    options.reusesPort = configuration.reusesPort
    var setup: ChannelSetup?
    if isSecure {
      guard let tls else { throw MissingTLSError(url: url) }
      setup = { channel in
        try tls.server.install(on: channel, acceptsPlain: isPlain) {
          PeerIdentity(commonName: $0, serial: $1)
        }
      }
    }
    let bound = try await server.listen(on: RPCAddress(url), options: options, setup: setup)
    if url.isUnixSocket { return "unix:\(url.host)" }
    return RPCAddress.host(url.host, port: bound?.port ?? Int(url.port)).description
  }

  // MARK: Peers

  /// Sets the members of the member table, this one included. Connections to members that are neither listed
  /// nor have announced themselves are closed, and those to members whose listed URLs have changed are
  /// replaced.
  package func update(peers: [PeerAddress]) {
    let listed = Dictionary(peers.map { ($0.id, $0.urls) }) { first, _ in first }
    changeDirectory { directory in
      directory.update(listed: listed, isRemoved: handlers.isRemoved)
      announcement.set(directory.ownURLs)
      return true
    }
    let services = services.withLock { $0 }
    for service in services { service.refuseRemoved() }
  }

  /// Records the URLs of a peer. They must come from a member of this cluster.
  func learn(_ urls: [ServerURL], of id: MemberID) {
    changeDirectory { !handlers.isRemoved(id) && $0.learn(urls, of: id) }
  }

  /// Brings the connections in line with the directory if `change` returns true.
  private func changeDirectory(_ change: (inout PeerDirectory) -> Bool) {
    let eventLoop = group.next()
    var fresh: [PeerNode] = []
    var gone: [PeerNode] = []
    state.withLock { state in
      guard !state.isStopped, change(&state.directory) else { return }
      var nodes: [MemberID: PeerNode] = [:]
      var traffic: [MemberID: PeerTraffic] = [:]
      for id in state.directory.peers {
        let peer = PeerAddress(id: id, urls: state.directory.listedURLs(of: id))
        let counts = state.traffic[id] ?? PeerTraffic()
        traffic[id] = counts
        if let known = state.nodes[id], known.peer.address == peer {
          nodes[id] = known
        } else {
          let node = PeerNode(context(of: peer, traffic: counts), transport: self)
          nodes[id] = node
          fresh.append(node)
        }
        nodes[id]?.peer.routes.set(state.directory.urls(of: id))
      }
      for node in state.nodes.values where nodes[node.peer.id] !== node { gone.append(node) }
      state.nodes = nodes
      state.traffic = traffic
    }
    guard !gone.isEmpty || !fresh.isEmpty else { return }
    eventLoop.execute { [gone, fresh] in
      for node in gone { node.closeLinks() }
      for node in fresh { node.connect() }
    }
    if !gone.isEmpty {
      Task { [gone] in for node in gone { await node.closeClients() } }
    }
  }

  private func context(of peer: PeerAddress, traffic: PeerTraffic) -> PeerContext {
    PeerContext(
      address: peer,
      traffic: traffic,
      configuration: configuration,
      handlers: handlers,
      announcement: announcement,
      tls: tls,
      logger: logger,
      eventLoop: group.next()
    )
  }

  func node(_ id: MemberID) -> PeerNode? { state.withLock { $0.nodes[id] } }

  /// Notes that a peer has opened a stream to this member. The peer can be reached, so this member
  /// connects to it without further delay. Called on an event loop.
  func peerHasConnected(_ id: MemberID) {
    guard let node = node(id) else { return }
    group.next().execute {
      node.pair()
      node.connect(isUrgent: true)
    }
  }

  /// Notes that a stream to or from a peer has closed. If it was the last one, checks whether the peer is down.
  /// Called on the event loop.
  func streamClosed(with id: MemberID) {
    guard let node = node(id) else { return }
    group.next().execute { if !self.hasStream(with: id) { node.checkPort() } }
  }

  /// Whether a stream in either direction is open. Called on the event loop.
  func hasStream(with id: MemberID) -> Bool {
    node(id)?.hasOpenLink == true || returnStreams.hasStream(from: id)
  }

  /// The state of the connection to a peer; nil for a member that is not one.
  package func contact(with id: MemberID) -> PeerContact? {
    traffic(with: id)?.contact.withLock { $0 }
  }

  /// Since when the stream of heartbeats to the peer has been open, in nanoseconds of CLOCK_MONOTONIC;
  /// nil while it is not.
  package func connectedSince(_ id: MemberID) -> UInt64? {
    node(id)?.connectedSince
  }

  // MARK: Counters

  /// The counters of each peer, in ascending order of ID.
  package var traffic: [(peer: MemberID, traffic: PeerTraffic)] {
    state.withLock { $0.traffic }.sorted { $0.key.rawValue < $1.key.rawValue }
      .map { (peer: $0.key, traffic: $0.value) }
  }

  /// The counters of one peer; nil for a member that is not one.
  func traffic(with id: MemberID) -> PeerTraffic? { state.withLock { $0.traffic[id] } }

  /// The round trips of the last minute's probes; nil for a member that is not a peer.
  package func recentRoundTrips(to id: MemberID) -> RecentDurations.Summary? {
    traffic(with: id)?.recentRoundTrips.withLock { $0.summary(now: Self.now) }
  }

  /// The connected peers whose round trips are fast.
  package var nearPeers: [MemberID] {
    let nodes: [PeerNode] = state.withLock { Array($0.nodes.values) }
    return nodes.filter {
      $0.connectedSince != nil && $0.peer.traffic.distance.withLock { $0.isNear }
    }
    .map(\.peer.id)
  }

  /// How often the round-trip time to each peer is measured, and its clock compared.
  private static let probeInterval = Duration.seconds(3)
  static let probeTimeout = TimeAmount.seconds(3)

  /// Calls each peer that is connected.
  private func probe() async {
    let nodes = state.withLock { Array($0.nodes.values) }
    await withTaskGroup(of: Void.self) { group in
      for node in nodes where node.connectedSince != nil {
        group.addTask { [handlers] in
          let drift = await node.probe(timeout: Self.probeTimeout) { state in
            self.learnPeers(from: state)
            handlers.applied(node.peer.id, LogIndex(state.appliedIndex), true)
            guard node.peer.traffic.distance.withLock({ $0.isFar }) else { return }
            handlers.distant(node.peer.id, state.nearPeerIDs.map { MemberID($0) })
          }
          if let drift { handlers.clockDrifts(node.peer.id, drift) }
        }
      }
    }
    publishMemoryLimits()
  }

  private func publishMemoryLimits() {
    let (nodes, former) = state.withLock { ($0.nodes, $0.memoryLimits) }
    // A peer with a new address has a new node.
    let limits: [MemberID: Int] = nodes.compactMapValues {
      $0.memoryLimitBytes ?? former[$0.peer.id]
    }
    guard limits != former else { return }
    state.withLock { $0.memoryLimits = limits }
    handlers.memoryLimits(limits)
    // The sizes of equal machines differ a little.
    let smallerBytes: Int = (configuration.memory.limitBytes ?? .max) / 16 * 15
    for (id, bytes) in limits where bytes != former[id] && bytes < smallerBytes {
      logger.info(
        "a peer has less memory than this member",
        metadata: ["remote-peer-id": "\(id)", "memory-limit-bytes": "\(bytes)"]
      )
    }
  }

  // MARK: Messages

  /// Sends the messages that a turn of the replica has produced. Never blocks. Messages of kind
  /// `snapshot` go to `PeerHandlers.snapshotWanted` at once.
  package func send(_ messages: [RaftMessage]) {
    guard !messages.isEmpty else { return }
    let wasDue = outbox.withLock { outbox in
      for message in messages where message.kind != .snapshot { outbox.messages.append(message) }
      return exchange(&outbox.isDue, with: true)
    }
    // Outside the lock: the loop may take this thread's processor at once, and needs the outbox first.
    if !wasDue { group.next().execute { self.deliver() } }
    for message in messages where message.kind == .snapshot { handlers.snapshotWanted(message) }
  }

  private func deliver() {
    let messages = outbox.withLock { outbox in
      outbox.isDue = false
      return exchange(&outbox.messages, with: [])
    }
    let nodes = state.withLock { $0.nodes }
    for message in messages { nodes[message.to]?.enqueue(message) }
    for node in nodes.values { node.pump() }
  }

  /// Passes on a peer's messages. If too much waits already they are dropped, and Raft sends them
  /// again.
  func received(_ messages: [RaftMessage], from id: MemberID) {
    guard !messages.isEmpty else { return }
    var bytes = 0
    for message in messages {
      bytes += OutboundQueue.weight(of: message)
      if let index = message.senderApplied { handlers.applied(id, index, false) }
    }
    let waiting = receivedBytes.add(bytes, ordering: .relaxed).oldValue
    guard waiting == 0 || waiting + bytes <= configuration.receivedBytesMax else {
      receivedBytes.subtract(bytes, ordering: .relaxed)
      traffic(with: id)?.receiveFailures.add(messages.count, ordering: .relaxed)
      return
    }
    handlers.received(messages, bytes)
  }

  /// Passes on messages that a peer has sent as responses on one of this member's streams.
  func receivedOnReturn(_ messages: [RaftMessage], from id: MemberID) {
    received(messages, from: id)
    guard returnStreams.isPortUnreachable() else { return }
    if logOnce.isNew("port unreachable") {
      logger.warning(
        "peers cannot connect to this member's peer port; using its outgoing connections instead",
        metadata: ["remote-peer-id": "\(id)"]
      )
    }
    handlers.portUnreachable()
  }

  /// Reports that the receiver of `PeerHandlers.received` has handled messages of this many bytes.
  package func took(bytes: Int) {
    receivedBytes.subtract(bytes, ordering: .relaxed)
  }

  // MARK: Calls

  /// Calls a peer: one request, one answer; the peer's addresses are tried in turn. Throws the peer's
  /// error, or `Unavailable` when it is unknown or cannot be reached.
  ///
  ///     try await peers.call(leader, timeout: .seconds(5)) { peer, options throws(RPCError) in
  ///       try await peer.leaseRenew(request, options: options)
  ///     }
  package func call<Response: Sendable>(
    _ id: MemberID,
    timeout: Duration,
    _ body: @Sendable (PeerClient, CallOptions) async throws(RPCError) -> Response
  ) async throws(RPCError) -> Response {
    guard let node = node(id) else {
      throw RPCError(.unavailable("unknown peer \(id)"), mayHaveBeenProcessed: false)
    }
    return try await node.call(timeout: TimeAmount(timeout), body)
  }

  /// Like `call`, for a large response. It may take any time while its bytes keep arriving.
  package func download<Response: Sendable>(
    from id: MemberID,
    silenceTimeout: Duration,
    _ body: @Sendable (PeerClient, CallOptions) async throws(RPCError) -> Response
  ) async throws(RPCError) -> Response {
    guard let node = node(id) else {
      throw RPCError(.unavailable("unknown peer \(id)"), mayHaveBeenProcessed: false)
    }
    return try await node.call(timeout: nil, isBulk: true) { peer, options throws(RPCError) in
      var options = options
      options.silenceTimeout = TimeAmount(silenceTimeout)
      return try await body(peer, options)
    }
  }

  /// Asks the member that listens at an address for the state of its cluster. For a member that is not
  /// part of a cluster yet.
  package static func clusterState(
    at url: ServerURL,
    _ request: Martletpb.ClusterStateRequest = .init(),
    tls: ReloadingClientTLS?,
    from sourceAddress: String? = nil,
    timeout: Duration
  ) async throws(RPCError) -> Martletpb.ClusterStateResponse {
    let client: RPCClient
    do {
      var rpc: RPCClientConfiguration = try PeerConfiguration.client(
        for: url,
        tls: tls,
        connectTimeout: TimeAmount(timeout)
      )
      rpc.sourceAddress = sourceAddress
      client = RPCClient(
        address: RPCAddress(url),
        group: try EventLoops.shared(),
        configuration: rpc
      )
    } catch {
      throw RPCError(.unavailable("\(error)"), mayHaveBeenProcessed: false)
    }
    do throws(RPCError) {
      let options = CallOptions(timeout: TimeAmount(timeout))
      let response = try await PeerClient(client).clusterState(request, options: options)
      await client.shutdown()
      return response
    } catch {
      await client.shutdown()
      throw error
    }
  }

  /// Stops listening and closes all connections.
  package func stop() async {
    let nodes: [MemberID: PeerNode]? = state.withLock { state in
      guard !exchange(&state.isStopped, with: true) else { return nil }
      state.prober?.cancel()
      state.prober = nil
      return exchange(&state.nodes, with: [:])
    }
    guard let nodes else { return }
    group.next().execute { for node in nodes.values { node.closeLinks() } }
    for node in nodes.values { await node.closeClients() }
    await server.drain(timeout: .zero)
    for loop in server.loops { try? await loop.eventLoop.submit { loop.removeServices() }.get() }
    EventLoops.release(group)
  }
}

/// Why a peer address could not be bound.
package struct PeerListenError: Error, Sendable, CustomStringConvertible {
  package let address: String
  package let reason: String

  package var description: String { "cannot listen for peers on \(address): \(reason)" }
}
