package struct HTTPRequest: Sendable {
  package var method: String
  /// The path and the query, percent-encoded.
  package var target: String
  /// The client adds `Host` and `Content-Length`.
  package var headers: [String: String]
  package var body: [UInt8]?
  /// How long no byte may be sent or received.
  package var stallTimeout: Duration
  /// The limit for the whole exchange.
  package var timeout: Duration?

  package init(
    method: String,
    target: String,
    headers: [String: String] = [:],
    body: [UInt8]? = nil,
    stallTimeout: Duration = .seconds(20),
    timeout: Duration? = nil
  ) {
    self.method = method
    self.target = target
    self.headers = headers
    self.body = body
    self.stallTimeout = stallTimeout
    self.timeout = timeout
  }
}

package struct ResponseHead: Sendable {
  package var status: Int
  /// By their lowercase names.
  package var headers: [String: String]

  package init(status: Int, headers: [String: String] = [:]) {
    self.status = status
    self.headers = headers
  }

  package var isSuccess: Bool { (200..<300).contains(status) }

  /// The pause that the server asks for before the next attempt. A date is ignored, because clocks differ.
  package var retryAfter: Duration? {
    headers["retry-after"].flatMap { UInt32($0) }.map { .seconds($0) }
  }
}

/// Why no complete response arrived.
package struct HTTPFailure: Error, CustomStringConvertible {
  package let description: String
  /// Whether the request's `stallTimeout` has passed.
  package let isStall: Bool
  /// Whether the server has responded in another protocol.
  let isNotHTTP: Bool

  package init(_ description: String, isStall: Bool = false, isNotHTTP: Bool = false) {
    self.description = description
    self.isStall = isStall
    self.isNotHTTP = isNotHTTP
  }
}
