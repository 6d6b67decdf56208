/// The services and bind options of one listening socket.
package struct ListenerOptions: Sendable {
  /// The handler of a socket's requests that are not gRPC.
  package enum HTTP: Sendable {
    /// The server's own handler.
    case shared
    case other(any HTTPHandler)
    /// Nothing: such requests are refused.
    case none
  }

  /// Whether gRPC calls are served; otherwise they are refused as unimplemented.
  package var servesCalls = true
  package var http = HTTP.shared
  /// Whether connections are encrypted. HTTP handlers check the requested host only on those that are not.
  package var isSecure = false
  /// Restricts the connections that announce no `PeerIdentity`. Nil: they are served like all others.
  package var anonymousAccess: AnonymousAccess?
  /// Whether plain HTTP requests carry the `PeerIdentity` of their connection.
  package var identifiesHTTPClients = false
  /// Whether several processes may listen on the port (SO_REUSEPORT).
  package var reusesPort = false
  /// See `ServerBootstrap.listen`.
  package var leavesIPv6 = false

  package init() {}
}

/// The `ListenerOptions` of a socket in the form that its connections use.
final class ListenerRole: Sendable {
  let servesCalls: Bool
  let httpHandler: (any HTTPHandler)?
  let isSecure: Bool
  let identifiesHTTPClients: Bool
  let anonymousAccess: AnonymousAccess?

  init(_ options: ListenerOptions, shared: (any HTTPHandler)?, browsers: BrowserPolicy?) {
    servesCalls = options.servesCalls
    isSecure = options.isSecure
    identifiesHTTPClients = options.identifiesHTTPClients
    anonymousAccess = options.anonymousAccess
    let handler: (any HTTPHandler)? =
      switch options.http {
      case .shared: shared
      case .other(let handler): handler
      case .none: nil
      }
    if let handler, let browsers {
      httpHandler = BrowserFilter(inner: handler, policy: browsers)
    } else {
      httpHandler = handler
    }
  }
}
