import MartletRPC
import NIOCore

/// Sends the response to one plain HTTP request.
protocol HTTPSink: HTTPBodyWriter {
  /// Sends the status and headers; with a `body`, the response is complete.
  func send(status: Int, headers: [(name: String, value: String)], body: [UInt8]?) async throws
  /// Ends a body that was sent with `write`.
  func end() async throws
  /// Aborts the response, so that the client does not treat it as complete.
  func abort()
  /// Switches the connection to another protocol.
  func tunnel(
    headers: [(name: String, value: String)],
    to tunnel: @escaping HTTPTunnel
  ) async throws
}

extension HTTPResponse {
  /// The headers with the length of the body.
  func completeHeaders(_ body: [UInt8]) -> [(name: String, value: String)] {
    var complete = headers
    complete.reserveCapacity(headers.count + 4)
    complete.append(("content-length", String(body.count)))
    return complete
  }
}

/// Calls the handler in a task of its own, and sends the response. With an `executor`, whose event
/// loop must be the calling one, the task begins at once, and a response that waits for nothing is
/// sent before this returns.
func answer(
  _ request: HTTPRequest,
  with handler: any HTTPHandler,
  to sink: some HTTPSink,
  on executor: EventLoopTaskExecutor? = nil
) -> Task<Void, Never> {
  let work: @Sendable () async -> Void = {
    let response = await handler.respond(to: request)
    do {
      switch response.body {
      case .bytes(let bytes):
        let headers = response.completeHeaders(bytes)
        try await sink.send(status: response.status, headers: headers, body: bytes)
      case .stream(let produce):
        try await sink.send(status: response.status, headers: response.headers, body: nil)
        try await produce(sink)
        try await sink.end()
      case .tunnel(let tunnel):
        try await sink.tunnel(headers: response.headers, to: tunnel)
      }
    } catch {
      sink.abort()
    }
  }
  guard let executor else { return Task(operation: work) }
  guard #available(macOS 26, *) else { return Task(executorPreference: executor, operation: work) }
  return Task.immediate(executorPreference: executor, operation: work)
}
