import Logging
import MartletBase
import MartletEvents
import MartletMembership
import MartletProto
import MartletRPC
import MartletRaft
import NIOCore
import Synchronization

/// One peer: the two streams of messages to it, and the clients for calls to it.
final class PeerNode: Sendable {
  /// The peer as the member table has it; without URLs if it is not listed there.
  let address: PeerAddress
  let routes = PeerRoutes()
  let traffic: PeerTraffic
  private let configuration: PeerConfiguration
  private let announcement: PeerAnnouncement
  private let tls: PeerTLS?
  private let eventLoop: any EventLoop
  private let links: Mutex<[PeerLink]>
  private let shared = Mutex(Shared())

  private struct Shared {
    var connectedSince: UInt64?
    var clients: [ServerURL: RPCClient] = [:]
    /// How many probes go by before the clock's drift is reported again.
    var probesToSkip = 0
    var isClosed = false
  }

  init(
    _ address: PeerAddress,
    traffic: PeerTraffic,
    transport: PeerTransport,
    eventLoop: any EventLoop
  ) {
    self.address = address
    self.traffic = traffic
    configuration = transport.configuration
    announcement = transport.announcement
    tls = transport.tls
    self.eventLoop = eventLoop
    links = Mutex([])
    let (logOnce, logger) = (LogOnce<String>(), transport.logger)
    let events = PeerLink.Events(
      opened: { [weak self, weak transport] lane, offered in
        guard lane == .control else {
          transport?.handlers.connected(address.id)
          return
        }
        traffic.opened()
        transport?.handlers.offered(address.id, offered)
        logger.log(.peerActive, ["peer-id": "\(address.id)"])
        self?.shared.withLock { $0.connectedSince = PeerTransport.now }
      },
      lost: { [weak self, weak transport] lane, cause in
        guard lane == .control else { return }
        transport?.handlers.offered(address.id, nil)
        traffic.closed()
        logger.log(.peerInactive, ["peer-id": "\(address.id)", "error": "\(cause)"])
        self?.shared.withLock { $0.connectedSince = nil }
      },
      dropped: { [weak transport] in transport?.handlers.unreachable(address.id) },
      rerouted: { [weak transport] in transport?.handlers.connected(address.id) },
      received: { [weak transport] in transport?.receivedOnReturn($0, from: address.id) },
      selfRemoved: { [weak transport] in transport?.handlers.selfRemoved(address.id) }
    )
    let made = [PeerLink.Lane.control, .entries].map { lane in
      PeerLink(
        lane,
        to: address,
        routes: routes,
        transport: transport,
        logOnce: logOnce,
        traffic: traffic,
        eventLoop: eventLoop,
        events: events
      )
    }
    links.withLock { $0 = made }
  }

  var connectedSince: UInt64? { shared.withLock { $0.connectedSince } }

  private func eachLink(_ body: (PeerLink) -> Void) {
    for link in links.withLock({ $0 }) { body(link) }
  }

  // MARK: On the event loop

  /// Begins to connect. With `isUrgent` even if the last attempt failed just now.
  func connect(isUrgent: Bool = false) {
    eachLink { $0.connect(isUrgent: isUrgent) }
  }

  func pair() {
    eachLink { $0.pair() }
  }

  func enqueue(_ message: RaftMessage) {
    let lane = PeerLink.Lane(message)
    eachLink { if $0.lane == lane { $0.enqueue(message) } }
  }

  func pump() {
    eachLink { $0.pump() }
  }

  /// Ends both streams for good.
  func closeLinks() {
    traffic.closed()
    eachLink { $0.close() }
  }

  // MARK: Calls, from any thread

  /// Runs `body` with a client of each of the peer's addresses in turn, beginning with the one that
  /// answered last, until one can be reached.
  func call<Response: Sendable>(
    timeout: TimeAmount?,
    _ body: @Sendable (PeerClient, CallOptions) async throws(RPCError) -> Response
  ) async throws(RPCError) -> Response {
    let options = CallOptions(
      timeout: timeout,
      metadata: PeerMetadata(
        clusterID: configuration.clusterID,
        from: configuration.memberID,
        to: address.id,
        serverVersion: configuration.serverVersion
      ).fields + announcement.fields
    )
    var failure = RPCError(
      .unavailable("no address of the peer is known"),
      mayHaveBeenProcessed: false
    )
    for url in routes.preferredFirst {
      do throws(RPCError) {
        let response = try await body(PeerClient(client(url)), options)
        routes.prefer(url)
        return response
      } catch {
        guard error.code == .unavailable, !error.mayHaveBeenProcessed else { throw error }
        failure = error
      }
    }
    throw failure
  }

  /// Makes a short call, and records how long the answer took. Returns how far the peer's clock is off, from time to time
  /// while that is too much. `inspect` is called with the response.
  func probe(
    timeout: TimeAmount,
    inspect: (Martletpb.ClusterStateResponse) -> Void
  ) async -> ClockDrift? {
    let start = PeerTransport.now
    let state: Martletpb.ClusterStateResponse
    do throws(RPCError) {
      state = try await call(timeout: timeout) { peer, options throws(RPCError) in
        try await peer.clusterState(Martletpb.ClusterStateRequest(), options: options)
      }
    } catch {
      return nil
    }
    let roundTrip = PeerTransport.now - start
    let drift = ClockDrift(
      of: state.clock,
      received: SystemTime.wallNanoseconds,
      roundTripNanoseconds: roundTrip
    )
    inspect(state)
    traffic.roundTrips.withLock { $0.note(nanoseconds: roundTrip) }
    return shared.withLock { shared in
      guard let drift, drift.isHigh else {
        shared.probesToSkip = 0
        return nil
      }
      guard shared.probesToSkip == 0 else {
        shared.probesToSkip -= 1
        return nil
      }
      shared.probesToSkip = Self.probesBetweenReports
      return drift
    }
  }

  /// With the interval of the probes, a report every half minute, as in etcd.
  private static let probesBetweenReports = 9

  private func client(_ url: ServerURL) throws(RPCError) -> RPCClient {
    let rpc: RPCClientConfiguration
    do {
      rpc = try configuration.client(for: url, tls: tls)
    } catch {
      throw RPCError(.unavailable(error.description), mayHaveBeenProcessed: false)
    }
    let client = shared.withLock { shared -> RPCClient? in
      guard !shared.isClosed else { return nil }
      if let known = shared.clients[url] { return known }
      let current = routes.urls
      for (other, outdated) in shared.clients where !current.contains(other) {
        shared.clients[other] = nil
        Task { await outdated.shutdown() }
      }
      let client = RPCClient(address: RPCAddress(url), group: eventLoop, configuration: rpc)
      shared.clients[url] = client
      return client
    }
    guard let client else {
      throw RPCError(.unavailable("the peer was removed"), mayHaveBeenProcessed: false)
    }
    return client
  }

  /// Ends the calls under way.
  func closeClients() async {
    let clients = shared.withLock { shared in
      shared.isClosed = true
      defer { shared.clients = [:] }
      return shared.clients
    }
    for client in clients.values { await client.shutdown() }
  }
}
