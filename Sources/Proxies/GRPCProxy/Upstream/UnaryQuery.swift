import MartletBase
import MartletHTTP2
import MartletProto
import MartletRPC
import NIOCore

extension Upstream {
  /// Makes a unary call for the proxy itself, and waits for it even in a cancelled task. Throws
  /// `RPCError`.
  func unary<Response: Message>(
    _ path: String,
    _ request: some Message,
    metadata: [(name: String, value: String)] = [],
    timeout: TimeAmount
  ) async throws -> Response {
    try await query(path, request, metadata: metadata, timeout: timeout).get()
  }

  /// Makes a unary call for the proxy itself, and returns the response as a future. Thread-safe.
  func query<Response: Message>(
    _ path: String,
    _ request: some Message,
    metadata: [(name: String, value: String)] = [],
    timeout: TimeAmount?
  ) -> EventLoopFuture<Response> {
    let answer = eventLoop.makePromise(of: Response.self)
    eventLoop.execute {
      let headers = self.headers(path, metadata: metadata, timeout: timeout)
      self.start(UpstreamCall(headers, request, answer))
    }
    return answer.futureResult
  }
}

extension UpstreamCall {
  /// A unary call.
  convenience init(
    _ headers: HeaderBlock,
    _ request: some Message,
    _ response: EventLoopPromise<some Message>
  ) {
    self.init(headers: headers, sink: UnarySink(response))
    send(SharedBytes(encoding: request))
    halfClose()
  }
}

/// Completes a promise with the response of a unary call.
private final class UnarySink<Response: Message>: UpstreamSink {
  private let answer: EventLoopPromise<Response>
  private var response: Response?

  init(_ answer: EventLoopPromise<Response>) {
    self.answer = answer
  }

  func upstreamReceived(_ message: UnsafeRawBufferPointer) {
    response = try? Response(decoding: message)
  }

  func upstreamEnded(_ end: CallEnd) {
    if end.status == .ok, let response {
      answer.succeed(response)
    } else {
      let status = end.status == .ok ? RPCStatus.internal("no valid response") : end.status
      answer.fail(RPCError(status, mayHaveBeenProcessed: end.mayHaveBeenProcessed))
    }
  }
}
