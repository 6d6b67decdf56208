/// Runs `child` in a child task and `body` in the calling task, and returns when both have ended. If `body` throws,
/// `child` is cancelled.
///
/// Use it instead of `async let`, which can crash the process: before Swift 6.4, the runtime reads such a task after its
/// parent may have freed it (https://github.com/swiftlang/swift/pull/89883). The tasks of a group are not affected.
@discardableResult
package func concurrently<Child: Sendable, Value: Sendable, Failure: Error>(
  _ child: @escaping @Sendable () async -> Child,
  and body: () async throws(Failure) -> Value
) async throws(Failure) -> (Child, Value) {
  let result: Result<(Child, Value), Failure> = await withTaskGroup(of: Child.self) { group in
    group.addTask(operation: child)
    do throws(Failure) {
      let value: Value = try await body()
      guard let other: Child = await group.next() else {
        preconditionFailure("a child task has ended without a result")
      }
      return .success((other, value))
    } catch {
      group.cancelAll()
      return .failure(error)
    }
  }
  return try result.get()
}
