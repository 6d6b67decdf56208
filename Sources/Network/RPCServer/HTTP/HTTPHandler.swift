import MartletBase
package import MartletRPC
package import NIOCore

/// A plain HTTP request, over HTTP/1 or HTTP/2. It has been read in full, unless the handler
/// `answersWhileReading`.
package struct HTTPRequest: Sendable {
  package var method: String
  /// The path as it was sent, still percent-encoded, without the query.
  package var path: String
  /// The query after the `?`, still percent-encoded; empty when there is none.
  package var query: String
  /// In the order of arrival; names in lower case. HTTP/2's `:authority` is here as `host`.
  package var headers: [(name: String, value: String)]
  package var body: [UInt8]
  /// The body, when the handler answers while it arrives; `body` is empty then.
  package var arriving: HTTPRequestBody?
  /// The peer's address as text, `10.0.0.7:41244`; empty when unknown.
  package var peer: String
  /// Whether the connection is encrypted, see `ListenerOptions.isSecure`.
  package var isSecure: Bool
  /// The client's certificate, if the listener `identifiesHTTPClients`.
  package var identity: PeerIdentity?
  /// Whether the connection may switch to another protocol, see `HTTPResponse.Body.tunnel`.
  package var canTunnel = false
  /// Set for a request that `canRunInline`, so that `respondAtOnce` and `respond` take it through the interceptors only once.
  package var exchange: InterceptedExchange?
  /// For the calls that the handler makes on behalf of the client.
  package var relayed: RelayedBytes?

  package init(
    method: String,
    target: String,
    headers: [(name: String, value: String)],
    body: [UInt8],
    peer: String,
    isSecure: Bool = false
  ) {
    self.method = method
    let pathEnd = target.utf8.firstIndex(of: UInt8(ascii: "?"))
    path = pathEnd.map { String(target[..<$0]) } ?? target
    query = pathEnd.map { String(target[target.utf8.index(after: $0)...]) } ?? ""
    self.headers = headers
    self.body = body
    self.peer = peer
    self.isSecure = isSecure
  }

  /// The percent-decoded path, which decides how a request is answered.
  package var decodedPath: String { PercentCoding.decode(text: path) }

  /// The user that the client's certificate names. Nil for a browser, which presents its certificate for any page.
  package var certificateUser: String? {
    guard let identity, header("origin") == nil, header("sec-fetch-site") == nil else { return nil }
    return identity.userName
  }

  /// The value of the first header with this name, which must be in lower case.
  package func header(_ name: String) -> String? {
    headers.first { $0.name == name }?.value
  }
}

/// The response to an `HTTPRequest`.
package struct HTTPResponse: Sendable {
  package enum Body: Sendable {
    case bytes([UInt8])
    /// A body written piece by piece. The closure runs as part of the request's task; the body
    /// ends when it returns, and the connection is broken off when it throws.
    case stream(@Sendable (any HTTPBodyWriter) async throws -> Void)
    /// Status 101: the connection switches to another protocol. Only for requests that `canTunnel`.
    case tunnel(HTTPTunnel)
  }

  /// With this header, a response in one piece is the last of its HTTP/1 connection.
  package static let closing: (name: String, value: String) = ("connection", "close")

  package var status: Int
  /// Names in lower case. `content-length` is added by the server.
  package var headers: [(name: String, value: String)]
  package var body: Body

  package init(status: Int, headers: [(name: String, value: String)], body: Body) {
    self.status = status
    self.headers = headers
    self.body = body
  }

  /// A short text.
  package init(status: Int, text: String, contentType: String = "text/plain; charset=utf-8") {
    self.init(
      status: status,
      headers: [("content-type", contentType)],
      body: .bytes([UInt8](text.utf8))
    )
  }
}

/// Answers the requests on a listening socket that are not gRPC.
package protocol HTTPHandler: Sendable {
  /// Called in a task of its own for each request. The task is cancelled when the client
  /// disconnects.
  func respond(to request: HTTPRequest) async -> HTTPResponse
  /// Whether requests of this method and path are answered while their bodies arrive.
  func answersWhileReading(method: String, path: String) -> Bool
  /// Whether a request waits for an event, such as the release of a lock. It is cancelled as soon as the client closes
  /// its side of the connection. The request's body is not given.
  func waitsForEvent(_ request: HTTPRequest) -> Bool
  /// Whether a request is answered so quickly that this may be done on its event loop, whose other clients
  /// wait meanwhile.
  func canRunInline(_ request: HTTPRequest) -> Bool
  /// Serves a request that `canRunInline` without a task. Called on the event loop, where `send` has to be called
  /// once, now or later: with a response whose body is bytes, or with nil to fall back to
  /// `respond`.
  func respondAtOnce(to request: HTTPRequest, _ send: @escaping (HTTPResponse?) -> Void)
}

extension HTTPHandler {
  package func answersWhileReading(method: String, path: String) -> Bool { false }
  package func waitsForEvent(_ request: HTTPRequest) -> Bool { false }
  package func canRunInline(_ request: HTTPRequest) -> Bool { false }
  package func respondAtOnce(to request: HTTPRequest, _ send: (HTTPResponse?) -> Void) { send(nil) }
}

/// The client is gone, or its connection cannot be used as wanted.
package struct HTTPClientGone: Error {}

/// The destination of a streamed body.
package protocol HTTPBodyWriter: Sendable {
  /// Sends a piece and waits until the client has read enough of the earlier pieces. Throws
  /// `HTTPClientGone`, or `CancellationError` when the task is cancelled.
  func write(_ bytes: [UInt8]) async throws
}

/// Adds the handlers of another protocol to the end of a connection's pipeline. Called on its event loop.
package typealias HTTPTunnel = @Sendable (any Channel) throws -> Void
