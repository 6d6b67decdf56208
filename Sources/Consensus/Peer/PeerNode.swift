import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletRaft
import NIOCore
import Synchronization

/// One peer: the two streams of messages to it, and the clients for calls to it.
final class PeerNode: Sendable {
  let peer: PeerContext
  private let control: PeerLink
  private let entries: PeerLink
  private let shared = Mutex(Shared())

  private struct Route: Hashable {
    let url: ServerURL
    let isBulk: Bool
  }

  private struct Shared {
    var clients: [Route: RPCClient] = [:]
    /// How many probes go by before the clock's drift is reported again.
    var probesToSkip = 0
    var memoryLimitBytes: Int?
    /// The `connectedSince` at the time when that limit was learned.
    var reportedSince: UInt64?
    var isClosed = false
  }

  init(_ peer: PeerContext, transport: PeerTransport) {
    self.peer = peer
    control = PeerLink(.control, to: peer, transport: transport)
    entries = PeerLink(.entries, to: peer, transport: transport)
  }

  var connectedSince: UInt64? { control.openSince.withLock { $0 } }

  /// What the stream of entries has shown about the peer and the way to it.
  var compression: CompressionPolicy { entries.compression.withLock { $0 } }

  private func eachLink(_ body: (PeerLink) -> Void) {
    body(control)
    body(entries)
  }

  // MARK: On the event loop

  /// Begins to connect. With `isUrgent` even if the last attempt failed just now.
  func connect(isUrgent: Bool = false) {
    eachLink { $0.connect(isUrgent: isUrgent) }
  }

  func pair() {
    eachLink { $0.pair() }
  }

  var hasOpenLink: Bool { control.isOpen || entries.isOpen }

  func checkPort() { control.checkPort() }

  func enqueue(_ message: RaftMessage) {
    (PeerLink.Lane(message) == .control ? control : entries).enqueue(message)
  }

  func pump() {
    eachLink { $0.pump() }
  }

  /// Ends both streams for good.
  func closeLinks() {
    peer.traffic.closed()
    eachLink { $0.close() }
  }

  // MARK: Calls, from any thread

  /// Runs `body` with a client of each of the peer's addresses in turn, beginning with the one that
  /// answered last, until one can be reached. Calls with `isBulk` have a connection of their own, so that
  /// other calls do not wait behind their data.
  func call<Response: Sendable>(
    timeout: TimeAmount?,
    isBulk: Bool = false,
    metadata: [(name: String, value: String)] = [],
    _ body: @Sendable (PeerClient, CallOptions) async throws(RPCError) -> Response
  ) async throws(RPCError) -> Response {
    let options = CallOptions(
      timeout: timeout,
      metadata: peer.metadata.fields + peer.announcement.fields + metadata
    )
    var failure = RPCError(
      .unavailable("the peer has no known address"),
      mayHaveBeenProcessed: false
    )
    for url in peer.routes.preferredFirst {
      do throws(RPCError) {
        let response = try await body(PeerClient(client(Route(url: url, isBulk: isBulk))), options)
        peer.routes.prefer(url)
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
      state = try await call(timeout: timeout) { client, options throws(RPCError) in
        try await client.clusterState(Martletpb.ClusterStateRequest(), options: options)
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
    peer.traffic.distance.withLock { $0.note(nanoseconds: roundTrip) }
    inspect(state)
    await noteMemoryLimit(Int(state.memoryLimitBytes), timeout: timeout)
    peer.traffic.roundTrips.withLock { $0.note(nanoseconds: roundTrip) }
    peer.traffic.recentRoundTrips.withLock {
      $0.note(nanoseconds: roundTrip, now: PeerTransport.now)
    }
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

  /// From the last probe that had a response.
  var memoryLimitBytes: Int? { shared.withLock { $0.memoryLimitBytes } }

  /// Martlet 0.7.0 states its limit only in its report, and changes it only at a start. It is asked once for each connection.
  private func noteMemoryLimit(_ stated: Int, timeout: TimeAmount) async {
    var bytes: Int = stated
    let since: UInt64? = connectedSince
    if bytes <= 0 {
      guard shared.withLock({ $0.reportedSince }) != since else { return }
      let report: Martletpb.MemberReport? = try? await call(timeout: timeout) {
        client,
        options throws(RPCError) in
        try await client.report(Martletpb.MemberReportRequest(), options: options)
      }
      guard let report else { return }
      bytes = Int(report.memory?.limitBytes ?? 0)
    }
    shared.withLock { shared in
      shared.reportedSince = since
      shared.memoryLimitBytes = bytes > 0 ? bytes : nil
    }
  }

  /// With the interval of the probes, a report every half minute, as in etcd.
  private static let probesBetweenReports = 9

  private func client(_ route: Route) throws(RPCError) -> RPCClient {
    let url = route.url
    let rpc: RPCClientConfiguration
    do {
      rpc = try peer.configuration.client(for: url, tls: peer.tls)
    } catch {
      throw RPCError(.unavailable(error.description), mayHaveBeenProcessed: false)
    }
    let client = shared.withLock { shared -> RPCClient? in
      guard !shared.isClosed else { return nil }
      if let known = shared.clients[route] { return known }
      let current = peer.routes.urls
      for (other, outdated) in shared.clients where !current.contains(other.url) {
        shared.clients[other] = nil
        Task { await outdated.shutdown() }
      }
      let client = RPCClient(address: RPCAddress(url), group: peer.eventLoop, configuration: rpc)
      shared.clients[route] = client
      return client
    }
    guard let client else {
      throw RPCError(.unavailable("the peer was removed"), mayHaveBeenProcessed: false)
    }
    return client
  }

  /// Ends the calls in flight.
  func closeClients() async {
    let clients = shared.withLock { shared in
      shared.isClosed = true
      defer { shared.clients = [:] }
      return shared.clients
    }
    for client in clients.values { await client.shutdown() }
  }
}
