import Logging
import MartletBase
import MartletHTTP2
import MartletRPC
import MartletRPCServer
import MartletSockets
import NIOCore

/// A server of the cluster behind the proxy.
struct UpstreamEndpoint: Sendable {
  let address: RPCAddress
  /// Sets up TLS on connections to the server; nil when they are not encrypted.
  let setup: ChannelSetup?
  /// Sets up TLS on connections for HTTP/1 requests; nil when they are not encrypted.
  var pageSetup: ChannelSetup?
  let rotation = AddressRotation()
}

/// The servers of the cluster, of which one is connected at a time. When its connection is lost, or it
/// stalls (`UpstreamMonitor`), the next one is used. Confined to the event loop.
final class Upstream: @unchecked Sendable {
  // Sendable only so that a reference can be passed to the event loop. Everything is used only there.

  private enum State {
    case idle
    case connecting(ServerSearch)
    case ready(UpstreamLink)
    case closed
  }

  /// How many times a call may be started when no server has processed it.
  static let attemptsMax = 3
  /// The pauses before a lost stream is opened again.
  static let streamBackoff = Backoff(min: .milliseconds(100), max: .seconds(1))

  let eventLoop: any EventLoop
  let memory: ProxyMemory
  private(set) var endpoints: [UpstreamEndpoint]
  private var configuration: RPCClientConfiguration
  private let logger: Logger
  /// The user that clients must not inherit; nil if there is none, or if they may.
  private let ownUser: CertificateUser?
  /// The index of the endpoint that is in use, or that is tried next.
  private var index = 0
  private var state = State.idle
  /// The calls that wait for a connection. Empty unless the state is `connecting`.
  private var waiting: [UpstreamCall] = []
  /// The endpoints whose last connection attempt failed. Only the first failure in a row is logged.
  private var refusing: Set<RPCAddress> = []
  /// Called after all messages from one read of the connection have been delivered.
  var onTurnEnded: (() -> Void)?

  /// `endpoints` must not be empty.
  init(
    endpoints: [UpstreamEndpoint],
    configuration: RPCClientConfiguration,
    memory: ProxyMemory = ProxyMemory(.unlimited),
    ownUser: CertificateUser? = nil,
    eventLoop: any EventLoop,
    logger: Logger
  ) {
    precondition(!endpoints.isEmpty, "a proxy needs an endpoint")
    self.endpoints = endpoints
    self.configuration = configuration
    self.eventLoop = eventLoop
    self.memory = memory
    self.logger = logger
    self.ownUser = ownUser
  }

  /// The metadata with which a client's call is forwarded. Servers would run a call without a token as the user of the
  /// proxy's certificate, so such a call gets a token that stands for no user.
  func forwarding(_ metadata: [(name: String, value: String)]) -> [(name: String, value: String)] {
    guard ownUser?.exists == true,
      !metadata.contains(where: { $0.name == "token" || $0.name == "authorization" })
    else { return metadata }
    return metadata + [(name: "token", value: CallerIdentity.anonymousToken)]
  }

  /// The headers of a call. `metadata` is added unchanged.
  func headers(
    _ path: String,
    metadata: [(name: String, value: String)],
    timeout: TimeAmount? = nil
  ) -> HeaderBlock {
    RequestHeaders.block(
      path: path,
      authority: endpoints[index].address.description,
      isSecure: endpoints[index].setup != nil,
      options: CallOptions(timeout: timeout, metadata: metadata)
    )
  }

  /// Starts a call on the connection, or as soon as there is one.
  func start(_ call: UpstreamCall) {
    eventLoop.assertInEventLoop()
    switch state {
    case .ready(let link) where link.isAvailable:
      link.start(call)
    case .idle, .ready:
      search(for: call)
    case .connecting:
      waiting.append(call)
    case .closed:
      call.finish(CallEnd(.unavailable("the proxy is stopping"), mayHaveBeenProcessed: false))
    }
  }

  /// Connects to a server for this call. The endpoint at `index` is tried first.
  private func search(for call: UpstreamCall) {
    let search = makeSearch(ServerSearch.Events(refused: refused, found: found, failed: failed))
    state = .connecting(search)
    waiting = [call]
    search.tryNextEndpoint()
  }

  /// A search that begins `count` endpoints after the current one.
  func makeSearch(
    skipping count: Int = 0,
    timeout: TimeAmount? = nil,
    _ events: ServerSearch.Events
  ) -> ServerSearch {
    let first: Int = (index + count) % endpoints.count
    var configuration: RPCClientConfiguration = configuration
    // A load balancer accepts the connection even if its member hangs.
    if let timeout {
      configuration.connectTimeout = timeout
      configuration.handshakeTimeout = timeout
    }
    return ServerSearch(
      Array(endpoints[first...] + endpoints[..<first]),
      configuration: configuration,
      eventLoop: eventLoop,
      events: events,
      makeLink: { UpstreamLink(upstream: self) }
    )
  }

  /// Replaces the connection to a server that has stalled, and ends its calls.
  func move(to link: UpstreamLink, at endpoint: UpstreamEndpoint) {
    guard case .ready(let old) = state else {
      link.connection?.closeNow()
      return
    }
    logger.warning(
      "leaving a member that does not respond or has no leader",
      metadata: ["endpoint": "\(endpoints[index].address)", "next": "\(endpoint.address)"]
    )
    use(link, at: endpoint)
    old.connection?.closeNow()
  }

  private func refused(_ endpoint: UpstreamEndpoint, _ reason: String) {
    if case .closed = state { return }
    guard refusing.insert(endpoint.address).inserted else { return }
    logger.warning(
      "cannot connect to an endpoint",
      metadata: ["endpoint": "\(endpoint.address)", "error": "\(reason)"]
    )
  }

  private func found(_ endpoint: UpstreamEndpoint, _ link: UpstreamLink) {
    guard case .connecting = state else { return }
    use(link, at: endpoint)
  }

  private func use(_ link: UpstreamLink, at endpoint: UpstreamEndpoint) {
    refusing.remove(endpoint.address)
    state = .ready(link)
    UpstreamMonitor(link, of: self).scheduleCheck()
    let found = endpoints.firstIndex { $0.address == endpoint.address }
    if let found { index = found }
    for call in exchange(&waiting, with: []) where call.sink != nil { link.start(call) }
    // The endpoint may have been removed from the list while it was being connected to.
    if found == nil { useNextEndpoint() }
  }

  private func failed(_ endpoint: UpstreamEndpoint, _ reason: String) {
    guard case .connecting = state else { return }
    state = .idle
    let end = CallEnd(
      .unavailable("connecting to \(endpoint.address) failed: \(reason)"),
      mayHaveBeenProcessed: false
    )
    for call in exchange(&waiting, with: []) { call.finish(end) }
    turnEnded()
  }

  /// Replaces the list of servers, which must not be empty. Calls in progress continue on their
  /// connection. Returns false when the addresses are the same as before.
  @discardableResult
  func replace(with endpoints: [UpstreamEndpoint]) -> Bool {
    eventLoop.assertInEventLoop()
    precondition(!endpoints.isEmpty, "a proxy needs an endpoint")
    guard endpoints.map(\.address) != self.endpoints.map(\.address) else { return false }
    let current = self.endpoints[index].address
    self.endpoints = endpoints
    refusing = []
    guard let same = endpoints.firstIndex(where: { $0.address == current }) else {
      index = endpoints.count - 1
      useNextEndpoint()
      return true
    }
    index = same
    return true
  }

  /// Sends new calls to the next endpoint. Calls in progress continue on their connection.
  func useNextEndpoint() {
    eventLoop.assertInEventLoop()
    guard case .ready(let link) = state else { return }
    state = .idle
    index = (index + 1) % endpoints.count
    link.connection?.shutdownGracefully()
  }

  /// The connection accepts no new calls.
  func retire(_ link: UpstreamLink) {
    eventLoop.assertInEventLoop()
    guard case .ready(let ready) = state, ready === link else { return }
    state = .idle
    index = (index + 1) % endpoints.count
  }

  /// The server has complained about too many pings: on later connections the interval is doubled.
  func pingLess(than interval: TimeAmount?) {
    eventLoop.assertInEventLoop()
    guard let longer = interval?.doubled(for: configuration.keepaliveInterval) else { return }
    configuration.keepaliveInterval = longer
    logger.warning(
      "a member rejected keepalive pings as too frequent; increasing the interval",
      metadata: ["seconds": "\(longer.nanoseconds / 1_000_000_000)"]
    )
  }

  func turnEnded() {
    onTurnEnded?()
  }

  /// Closes the connection and fails all waiting calls. No call can be started after this.
  func shutdown() {
    eventLoop.assertInEventLoop()
    let old = state
    state = .closed
    switch old {
    case .connecting(let search):
      search.cancel()
      let end = CallEnd(.unavailable("the proxy is stopping"), mayHaveBeenProcessed: false)
      for call in exchange(&waiting, with: []) { call.finish(end) }
    case .ready(let link): link.connection?.closeNow()
    case .idle, .closed: break
    }
  }
}
