import MartletBase

extension ClientError: RateLimitError {}

/// Repeats `body` for as long as the user's rate limit rejects it, or until the task is cancelled.
package func retryingOverRate<Value>(
  _ body: () async throws(ClientError) -> Value
) async throws(ClientError) -> Value {
  while true {
    do throws(ClientError) {
      return try await body()
    } catch {
      guard error.isRateLimitExceeded else { throw error }
    }
    do {
      try await Task.sleep(for: Concurrency.ratePause)
    } catch {
      throw .canceled()
    }
  }
}
