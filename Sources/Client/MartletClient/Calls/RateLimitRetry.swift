/// Repeats `body` for as long as the user's rate limit rejects it, or until the task is cancelled.
///
/// The pause does not grow, because the request competes with the user's others and may hold up a lock's queue.
/// The member slows down rejections if there are many.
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
      try await Task.sleep(for: .milliseconds(Int.random(in: 50...150)))
    } catch {
      throw .canceled()
    }
  }
}
