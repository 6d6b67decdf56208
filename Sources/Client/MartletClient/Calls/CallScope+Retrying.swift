extension ClientError {
  /// Whether work without a deadline, such as a cache or a wait for a lock, tries again after this error.
  var isTransient: Bool {
    switch code {
    case .closed: false
    case .corrupt, .notLeader: true
    default: outcome != .refused || isOverRate
    }
  }
}

extension CallScope {
  /// Waits. Throws `canceled` and `closed`.
  func pause(for duration: Duration) async throws(ClientError) {
    guard await caller.pauses.pause(for: duration) else {
      throw Task.isCancelled ? .canceled() : .closed
    }
  }

  /// Repeats `body` after transient errors, without a time limit. It must be idempotent.
  nonisolated(nonsending) func retrying<Value>(
    _ body: nonisolated(nonsending) () async throws(ClientError) -> Value
  ) async throws(ClientError) -> Value {
    var backoff = RetryBackoff(caller.configuration)
    while true {
      do throws(ClientError) {
        return try await body()
      } catch {
        guard error.isTransient, !Task.isCancelled else { throw error }
        try await pause(for: backoff.nextPause())
      }
    }
  }
}
