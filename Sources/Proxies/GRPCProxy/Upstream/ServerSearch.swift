import MartletBase
import MartletRPC
import NIOCore

/// Finds a server that can be connected to. Endpoints are tried in order; when one fails or takes
/// longer than `patience`, the next one is tried as well. The first connection that is ready is used.
/// Confined to the event loop.
final class ServerSearch {
  /// How long a connection attempt may take before the next endpoint is tried at the same time.
  static let patience = TimeAmount.milliseconds(500)

  /// Callbacks of a search, which are called on the event loop.
  struct Events {
    /// A connection attempt has failed.
    var refused: (UpstreamEndpoint, _ reason: String) -> Void
    /// The first connection is ready. Only `refused` may be called after this.
    var found: (UpstreamEndpoint, UpstreamLink) -> Void
    /// All endpoints have failed; this is the last of them.
    var failed: (UpstreamEndpoint, _ reason: String) -> Void
  }

  private let endpoints: [UpstreamEndpoint]
  private let configuration: RPCClientConfiguration
  private let eventLoop: any EventLoop
  private let makeLink: () -> UpstreamLink
  /// Nil after the search has ended.
  private var events: Events?
  private let refused: (UpstreamEndpoint, String) -> Void
  private var triedCount = 0
  /// The number of connection attempts in progress.
  private var openCount = 0
  private var timer: Scheduled<Void>?

  /// `endpoints` must not be empty. They are tried in this order.
  init(
    _ endpoints: [UpstreamEndpoint],
    configuration: RPCClientConfiguration,
    eventLoop: any EventLoop,
    events: Events,
    makeLink: @escaping () -> UpstreamLink
  ) {
    self.endpoints = endpoints
    self.configuration = configuration
    self.eventLoop = eventLoop
    self.events = events
    self.makeLink = makeLink
    refused = events.refused
  }

  /// Tries the next endpoint, if there is one.
  func tryNextEndpoint() {
    timer?.cancel()
    timer = nil
    guard events != nil, triedCount < endpoints.count else { return }
    let endpoint = endpoints[triedCount]
    triedCount += 1
    openCount += 1
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: Self.patience) {
      self.tryNextEndpoint()
    }
    connect(to: endpoint)
  }

  private func connect(to endpoint: UpstreamEndpoint) {
    var configuration = configuration
    configuration.setup = endpoint.setup
    configuration.rotation = endpoint.rotation
    configuration.isSecure = endpoint.setup != nil
    let link = makeLink()
    ClientLoopConnection.connect(
      to: endpoint.address,
      on: eventLoop,
      configuration: configuration,
      delegate: link
    ).hop(to: eventLoop).assumeIsolated().whenComplete { result in
      self.openCount -= 1
      switch result {
      case .success(let connection):
        guard let events = self.end() else { return connection.closeNow() }
        link.connection = connection
        events.found(endpoint, link)
      case .failure(let error):
        self.failed(endpoint, ConnectionFault(error).description)
      }
    }
  }

  private func failed(_ endpoint: UpstreamEndpoint, _ reason: String) {
    refused(endpoint, reason)
    if triedCount < endpoints.count {
      tryNextEndpoint()
    } else if openCount == 0 {
      end()?.failed(endpoint, reason)
    }
  }

  /// Ends the search. Connections that become ready later are closed.
  func cancel() {
    _ = end()
  }

  private func end() -> Events? {
    timer?.cancel()
    timer = nil
    defer { events = nil }
    return events
  }
}
