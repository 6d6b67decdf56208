import MartletProto
import MartletRPC

/// An open stream of responses, from its second message on.
final class OpenStream<Response: Message>: Sendable {
  private let stream: ResponseStream<Response>
  private let use: EndpointUse
  private let attempt: CallExecutor.Attempt
  private let caller: CallExecutor

  init(
    _ stream: ResponseStream<Response>,
    _ use: EndpointUse,
    _ attempt: CallExecutor.Attempt,
    _ caller: CallExecutor
  ) {
    self.stream = stream
    self.attempt = attempt
    self.use = use
    self.caller = caller
  }

  /// The next message; nil after the last. One reader at a time.
  func next() async throws(ClientError) -> Response? {
    var iterator = stream.makeAsyncIterator()
    do throws(RPCError) {
      return try await iterator.next(isolation: nil)
    } catch {
      throw caller.streamFailure(error, use.endpoint)
    }
  }

  /// Like `next`, but silence is limited as for the first message.
  func nextInTime() async throws(ClientError) -> Response? {
    do throws(RPCError) {
      return try await attempt.next(of: stream)
    } catch {
      throw caller.streamFailure(error, use.endpoint)
    }
  }

  func cancel() {
    stream.cancel()
  }
}

extension CallExecutor {
  /// Converts the error that ended a stream, and updates the endpoint's health.
  func streamFailure(_ error: RPCError, _ endpoint: Endpoint) -> ClientError {
    let failure = ClientError(error, .read, endpoint: endpoint)
    if endpoints.isClosed { return .closed }
    if Task.isCancelled { return .canceled() }
    noteHealth(endpoint, failure)
    return failure
  }
}

extension CallExecutor.Attempt {
  /// The options for streams, which have no deadline.
  var streamOptions: CallOptions {
    var options = CallOptions(metadata: metadata)
    options.isAbandonable = isAbandonable
    return options
  }
}

extension CallScope {
  /// Opens a stream and waits for its first message, for as long as that keeps arriving. The deadline only limits
  /// silence, because a snapshot's first message alone may exceed it on a slow link.
  func openStream<Response: Message>(
    _ name: CallName,
    at endpoint: String? = nil,
    _ open: (CallExecutor.Attempt) async throws(RPCError) -> ResponseStream<Response>
  ) async throws(ClientError) -> (OpenStream<Response>, first: Response?) {
    try await call(name, .read, at: endpoint) { attempt async throws(RPCError) in
      let use = EndpointUse(attempt.endpoint)
      let stream = try await open(attempt)
      let first: Response? = try await attempt.next(of: stream)
      return (OpenStream(stream, use, attempt, caller), first)
    }
  }
}

extension CallExecutor.Attempt {
  /// Waits for the next message, for as long as it keeps arriving.
  fileprivate func next<Response: Message>(
    of stream: ResponseStream<Response>
  ) async throws(RPCError) -> Response? {
    var iterator = stream.makeAsyncIterator()
    let cancel: @Sendable () -> Void = { stream.cancel() }
    let receivedBytes: @Sendable () async -> Int = { await stream.input().bytes }
    return try await withTimeout(cancelling: cancel, receivedBytes: receivedBytes) {
      () async throws(RPCError) in
      try await iterator.next(isolation: nil)
    }
  }

  /// Runs `body` within the attempt's time, which starts over if `receivedBytes` has grown. `cancel` must end it early.
  func withTimeout<Value>(
    cancelling cancel: @escaping @Sendable () -> Void,
    receivedBytes: (@Sendable () async -> Int)? = nil,
    _ body: () async throws(RPCError) -> Value
  ) async throws(RPCError) -> Value {
    guard let timeout = silenceTimeout ?? timeout else { return try await body() }
    let start = ContinuousClock().now
    let timer = Task {
      var seen = 0
      while (try? await Task.sleep(for: timeout)) != nil {
        guard let bytes = await receivedBytes?(), bytes > seen else { return cancel() }
        seen = bytes
      }
    }
    defer { timer.cancel() }
    do throws(RPCError) {
      return try await body()
    } catch {
      guard error.code == .canceled, start.duration(to: ContinuousClock().now) >= timeout else {
        throw error
      }
      throw RPCError(.deadlineExceeded, mayHaveBeenProcessed: error.mayHaveBeenProcessed)
    }
  }
}
