extension CallScope {
  /// Waits. Throws `canceled` and `closed`.
  func pause(for duration: Duration) async throws(ClientError) {
    guard await caller.pauses.pause(for: duration) else {
      throw Task.isCancelled ? .canceled() : .closed
    }
  }

  /// Repeats `body` after transient errors, without a time limit. It must be idempotent.
  nonisolated(nonsending) func retrying<Value>(
    onFailure: ((ClientError) -> Void)? = nil,
    _ body: nonisolated(nonsending) () async throws(ClientError) -> Value
  ) async throws(ClientError) -> Value {
    var backoff = RetryBackoff(caller.configuration)
    while true {
      do throws(ClientError) {
        return try await body()
      } catch {
        guard error.isTransient, !Task.isCancelled else { throw error }
        onFailure?(error)
        try await pause(for: backoff.nextPause())
      }
    }
  }
}

extension Client {
  /// See `CallScope.retrying`.
  package nonisolated(nonsending) func retrying<Value>(
    onFailure: ((ClientError) -> Void)?,
    _ body: nonisolated(nonsending) () async throws(ClientError) -> Value
  ) async throws(ClientError) -> Value {
    try await scope.retrying(onFailure: onFailure, body)
  }
}
