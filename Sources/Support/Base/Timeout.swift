/// Runs `body`, and cancels it when `timeout` has passed. Returns its result in either case, so a late success is not lost.
///
/// The wait ends only if `body` responds to cancellation. For work that does not, wait for a `OneShot` instead.
/// Procedures pass their host's `sleep`, which must return when its task is cancelled.
package func withTimeout<Value: Sendable, Failure: Error>(
  _ timeout: Duration,
  sleep: @escaping @Sendable (Duration) async -> Void = { try? await Task.sleep(for: $0) },
  _ body: @escaping @Sendable () async throws(Failure) -> Value
) async throws(Failure) -> Value {
  let result: Result<Value, Failure> = await withTaskGroup(of: Result<Value, Failure>?.self) {
    group in
    group.addTask {
      do throws(Failure) {
        return .success(try await body())
      } catch {
        return .failure(error)
      }
    }
    group.addTask {
      await sleep(timeout)
      return nil
    }
    while let outcome = await group.next() {
      group.cancelAll()
      if let outcome { return outcome }
    }
    preconditionFailure("a child task has ended without a result")
  }
  return try result.get()
}
