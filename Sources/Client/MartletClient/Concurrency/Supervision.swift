import MartletBase

/// Runs `body` on the caller's actor, and `monitor` beside it. The first to end cancels the other. Returns the result of
/// `body` when both have ended.
func supervising<Value: Sendable>(
  on actor: isolated (any Actor)? = #isolation,
  _ body: nonisolated(nonsending) () async throws -> Value,
  by monitor: @escaping @Sendable () async -> Void
) async throws -> Value {
  try await withoutActuallyEscaping(body) { body in
    let borrowed = BorrowedClosure(body)
    // A child task may release its captures after the group has ended, which would count as an escape.
    defer { borrowed.body = nil }
    return try await withThrowingTaskGroup(of: Value?.self) { group in
      group.addTask { try await borrowed.call(on: actor) }
      group.addTask {
        await monitor()
        return nil
      }
      while let result = try await group.next() {
        group.cancelAll()
        if let result { return result }
      }
      preconditionFailure("a supervised closure has ended without a result")
    }
  }
}

/// Lends a closure to one child task, so that it can be cancelled alone. Its owner is suspended meanwhile.
private final class BorrowedClosure<Value: Sendable>: @unchecked Sendable {
  typealias Body = nonisolated(nonsending) () async throws -> Value

  var body: Body?

  init(_ body: @escaping Body) {
    self.body = body
  }

  func call(on actor: isolated (any Actor)?) async throws -> Value? {
    try await body?()
  }
}

/// The result of `body`; nil if it was cancelled because `limit` had passed.
func withTimeLimit<Value: Sendable>(
  _ limit: Duration?,
  _ body: @escaping @Sendable () async throws(ClientError) -> Value
) async throws(ClientError) -> Value? {
  guard let limit else { return try await body() }
  let end: ContinuousClock.Instant = .now + limit
  do throws(ClientError) {
    return try await withTimeout(limit, body)
  } catch {
    guard error.code == .canceled, !Task.isCancelled, .now >= end else { throw error }
    return nil
  }
}
