package import MartletHTTP2
package import NIOCore

/// The path of a method, as it is in the headers of its requests.
package struct MethodPath: Sendable, Hashable, ExpressibleByStringLiteral {
  package let path: String

  /// `path` is `/package.Service/Method`.
  package init(_ path: String) {
    self.path = path
  }

  package init(stringLiteral path: String) {
    self.init(path)
  }
}

/// The options of one call.
package struct CallOptions: Sendable {
  /// Time until the call ends with DeadlineExceeded, connecting included; nil: no limit.
  package var timeout: TimeAmount?
  /// Ends the call in the same way after a period of this length in which no byte of a response has arrived.
  package var silenceTimeout: TimeAmount?
  /// Sent with the request. Names in lower case; the values of names that end in `-bin` must be
  /// base64, see `Base64`.
  package var metadata: [(name: String, value: String)]
  /// Sends request messages as gzip.
  package var compressesRequests = false
  /// Whether `RPCClient.abandonCalls` ends the call.
  package var isAbandonable = false
  /// Lowers `RPCClientConfiguration.messageBytesMax` for this call. Not for calls within the process.
  package var responseBytesMax: Int = .max

  /// Sets `timeout`, for callers that do not import `NIOCore`.
  package mutating func setTimeout(nanoseconds: UInt64) {
    timeout = .nanoseconds(Int64(clamping: nanoseconds))
  }

  package init(timeout: TimeAmount? = nil, metadata: [(name: String, value: String)] = []) {
    self.timeout = timeout
    self.metadata = metadata
  }
}

extension CallOptions {
  /// The timeout sent to the server may be too long by up to one part in this many, since the client's own
  /// timer ends the call in time. Successive calls with the same deadline then mostly have identical headers,
  /// which are built once and which HPACK can index.
  private static let timeoutParts: Int64 = 64

  /// These options with the timeout rounded up, see `timeoutParts`.
  var withCoarseTimeout: CallOptions {
    guard let nanoseconds = timeout?.nanoseconds, nanoseconds > Self.timeoutParts else {
      return self
    }
    // The step is a power of two, so that similar timeouts are rounded to the same one.
    let step = Int64(1) << (63 - (nanoseconds / Self.timeoutParts).leadingZeroBitCount)
    let (sum, overflow) = nanoseconds.addingReportingOverflow(step - 1)
    guard !overflow else { return self }
    var copy = self
    copy.timeout = .nanoseconds(sum / step * step)
    return copy
  }

  func isSame(as other: CallOptions) -> Bool {
    timeout == other.timeout && compressesRequests == other.compressesRequests
      && metadata.count == other.metadata.count
      && zip(metadata, other.metadata).allSatisfy { $0.name == $1.name && $0.value == $1.value }
  }
}

/// The identity with which the process makes calls to itself.
package struct CallerIdentity: Sendable {
  /// See `ServerCall.peerAddress`.
  package var address: String
  /// See `ServerCall.peerCommonName`.
  package var commonName: String?
  /// See `ServerCall.peerSerial`.
  package var serial: String?
  /// The token of a log-in.
  package var token: String?
  /// The API of a client's request that the call relays. Nil for other calls, which bypass the interceptors.
  package var api: RequestAPI?
  /// Counts the responses towards the connection of that request.
  package var relayed: RelayedBytes?

  /// The token of a call without a user, whatever certificate its connection has. To etcd it
  /// is an invalid token, which has that effect too.
  package static let anonymousToken = "anonymous"

  package init(
    address: String = "",
    commonName: String? = nil,
    token: String? = nil,
    api: RequestAPI? = nil
  ) {
    self.api = api
    self.address = address
    self.commonName = commonName
    self.token = token
  }
}

/// How a call failed.
package struct RPCError: Error, Sendable, CustomStringConvertible {
  package let status: RPCStatus
  /// False when it is certain that no server has seen the request: it may be tried again elsewhere
  /// even if it writes.
  package let mayHaveBeenProcessed: Bool
  /// The metadata of the trailers.
  package let metadata: [(name: String, value: String)]
  /// Why no connection could be opened; nil after any other failure.
  package fileprivate(set) var dialError: (any Error)?

  package init(
    _ status: RPCStatus,
    mayHaveBeenProcessed: Bool,
    metadata: [(name: String, value: String)] = []
  ) {
    self.status = status
    self.mayHaveBeenProcessed = mayHaveBeenProcessed
    self.metadata = metadata
  }

  /// The server's response violates the protocol.
  static func invalidResponse(_ text: String) -> RPCError {
    RPCError(.internal(text), mayHaveBeenProcessed: true)
  }

  static let noResponse = invalidResponse("cardinality violation: received no response message")
  static let extraResponse = invalidResponse(
    "cardinality violation: received more than one response message"
  )

  package var code: RPCCode { status.code }
  package var description: String { status.description }
}

/// The end of a call, as the client's event loop sees it.
package struct CallEnd: Sendable {
  package var status: RPCStatus
  /// See `RPCError`.
  package var mayHaveBeenProcessed: Bool
  /// The metadata of the response headers and of the trailers.
  package var metadata: [(name: String, value: String)]
  /// See `RPCError`.
  var dialError: (any Error)?

  package init(
    _ status: RPCStatus,
    mayHaveBeenProcessed: Bool,
    metadata: [(name: String, value: String)] = []
  ) {
    self.status = status
    self.mayHaveBeenProcessed = mayHaveBeenProcessed
    self.metadata = metadata
  }

  var error: RPCError {
    var error = RPCError(status, mayHaveBeenProcessed: mayHaveBeenProcessed, metadata: metadata)
    error.dialError = dialError
    return error
  }
}

/// The headers of requests.
package enum RequestHeaders {
  /// A block that any number of calls with the same options may share.
  package static func block(
    path: String,
    authority: String,
    isSecure: Bool = false,
    options: CallOptions = CallOptions()
  ) -> HeaderBlock {
    var fields = [
      (name: ":method", value: "POST"), (name: ":scheme", value: isSecure ? "https" : "http"),
      (name: ":path", value: path), (name: ":authority", value: authority),
      (name: "content-type", value: "application/grpc"), (name: "te", value: "trailers"),
      (name: "grpc-accept-encoding", value: "identity,gzip"),
      (name: "user-agent", value: "grpc-swift-martlet/1"),
    ]
    if options.compressesRequests { fields.append(("grpc-encoding", "gzip")) }
    if let timeout = options.timeout {
      let nanoseconds = UInt64(max(timeout.nanoseconds, 1))
      fields.append(("grpc-timeout", CallTimeout.format(nanoseconds: nanoseconds)))
    }
    return HeaderBlock(fields + options.metadata)
  }
}
