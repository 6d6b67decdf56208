import MartletRPC
import MartletTLS
import NIOCore
import NIOPosix
import Synchronization

/// The endpoints of a client, and the choice of the next one.
final class EndpointSet: Sendable {
  private let configuration: ClientConfiguration
  /// Created with the first TLS endpoint, because loading the system's authorities is slow.
  private let tls = Mutex<TLSSource?>(nil)
  private let group: any EventLoopGroup
  private let state: Mutex<State>

  private struct State {
    var endpoints: [Endpoint] = []
    var configured: [String] = []
    /// Removed endpoints that still have calls in flight.
    var retiring: [Endpoint] = []
    /// The round-robin counter, which only increases.
    var turn: Int
    var isClosed = false
  }

  /// Throws `invalidArgument` for an endpoint or a file that cannot be used.
  init(_ configuration: ClientConfiguration) throws(ClientError) {
    self.configuration = configuration
    let group = configuration.eventLoopGroup ?? MultiThreadedEventLoopGroup.singleton
    guard ClientBootstrap(validatingGroup: group) != nil else {
      throw .invalid(
        "eventLoopGroup must be a MultiThreadedEventLoopGroup, not a \(type(of: group))"
      )
    }
    self.group = group
    // Clients begin at different members.
    state = Mutex(State(turn: Int.random(in: 0..<1 << 20)))
    if configuration.tls != nil { _ = try encryption() }
    try configure(configuration.endpoints)
  }

  /// Replaces the endpoints by those that the program has chosen.
  func configure(_ texts: [String]) throws(ClientError) {
    try replace(texts)
    state.withLock { $0.configured = texts }
  }

  private func encryption() throws(ClientError) -> TLSSource {
    if let made = tls.withLock({ $0 }) { return made }
    let made: TLSSource = try readingFiles { [configuration] () throws(ClientError) in
      do {
        return try TLSSource(configuration.tls ?? .init(), logger: configuration.logger)
      } catch {
        throw .invalid("TLS: \(error)")
      }
    }
    tls.withLock { $0 = made }
    return made
  }

  /// Replaces the endpoints. Those that remain keep their connections, and calls in flight to
  /// removed ones finish normally. Throws `invalidArgument`, and then changes nothing.
  func replace(_ texts: [String]) throws(ClientError) {
    guard !texts.isEmpty else { throw .invalid("at least one endpoint is required") }
    var addresses: [EndpointAddress] = []
    let policy: EndpointPolicy = policy
    for text in texts {
      let address = try policy.address(text)
      if !addresses.contains(where: { $0.address == address.address }) {
        addresses.append(address)
      }
    }
    let tls = addresses.contains(where: \.isSecure) ? try encryption() : nil
    let retired = state.withLock { state -> [Endpoint] in
      guard !state.isClosed else { return [] }
      let old = state.endpoints
      state.endpoints = addresses.map { address in
        old.first { $0.address == address }
          ?? address.makeEndpoint(configuration, tls: tls, group: group)
      }
      let kept = state.endpoints
      let retired = old.filter { endpoint in !kept.contains { $0 === endpoint } }
      state.retiring += retired
      return retired
    }
    for endpoint in retired {
      endpoint.retire { [weak self] in self?.forget(endpoint) }
    }
  }

  private func forget(_ endpoint: Endpoint) {
    state.withLock { $0.retiring.removeAll { $0 === endpoint } }
  }

  /// Nil until there are TLS settings or a TLS endpoint.
  var tlsSource: TLSSource? { tls.withLock { $0 } }
  /// The argument of the last `configure`.
  var configured: [String] { state.withLock { $0.configured } }
  var policy: EndpointPolicy {
    EndpointPolicy(hasSettings: configuration.tls != nil, configured: configured)
  }
  var current: [Endpoint] { state.withLock { $0.endpoints } }
  var names: [String] { state.withLock { $0.endpoints.map(\.name) } }
  /// The current endpoints, and removed ones that still have calls in flight.
  var all: [Endpoint] { state.withLock { $0.endpoints + $0.retiring } }
  var count: Int { state.withLock { $0.endpoints.count } }
  var isClosed: Bool { state.withLock { $0.isClosed } }

  /// The endpoint for the next call: the next healthy one, or else the one that failed longest ago.
  /// An endpoint that is still connecting is skipped if there is another, unless balancing is
  /// sticky. Throws `closed`.
  func next() throws(ClientError) -> Endpoint {
    let isSticky = configuration.balancing == .sticky
    let chosen = state.withLock { state -> Endpoint? in
      guard !state.isClosed else { return nil }
      let count = state.endpoints.count
      var best: (endpoint: Endpoint, until: ContinuousClock.Instant, turn: Int)?
      var connecting: (endpoint: Endpoint, turn: Int)?
      for offset in 0..<count {
        let turn = (state.turn &+ offset) & Int.max
        let endpoint = state.endpoints[turn % count]
        guard let until = endpoint.suspicion else {
          if !isSticky, endpoint.client.state == .connecting {
            connecting = connecting ?? (endpoint, turn)
            continue
          }
          state.turn = isSticky ? turn : turn &+ 1
          return endpoint
        }
        if best.map({ until < $0.until }) ?? true { best = (endpoint, until, turn) }
      }
      if let connecting {
        state.turn = connecting.turn &+ 1
        return connecting.endpoint
      }
      if let best { state.turn = isSticky ? best.turn : best.turn &+ 1 }
      return best?.endpoint
    }
    guard let chosen else { throw .closed }
    return chosen
  }

  /// The endpoint called `name`. Throws `invalidArgument` when there is none, and `closed`.
  func named(_ name: String) throws(ClientError) -> Endpoint {
    let (endpoint, isClosed) = state.withLock { state in
      (state.endpoints.first { $0.name == name }, state.isClosed)
    }
    if isClosed { throw .closed }
    guard let endpoint else { throw .invalid("\"\(name)\" is not one of the client's endpoints") }
    return endpoint
  }

  /// Ends all calls and closes all connections. Returns when all resources are released.
  func close() async {
    let endpoints = state.withLock { state in
      state.isClosed = true
      defer {
        state.endpoints = []
        state.retiring = []
      }
      return state.endpoints + state.retiring
    }
    await withTaskGroup(of: Void.self) { group in
      for endpoint in endpoints { group.addTask { await endpoint.close() } }
    }
  }
}
