import MartletBase
import Synchronization

/// A value behind a lock, for whose changes tasks can wait.
final class Observed<Value: Sendable>: Sendable {
  private struct State {
    var value: Value
    var waiters: [OneShot<Void>] = []
  }

  private let state: Mutex<State>

  init(_ value: Value) {
    state = Mutex(State(value: value))
  }

  func read<Result: Sendable>(_ body: (Value) -> Result) -> Result {
    state.withLock { body($0.value) }
  }

  func update(_ body: (inout Value) -> Void) {
    let waiters: [OneShot<Void>] = state.withLock { state in
      body(&state.value)
      return exchange(&state.waiters, with: [])
    }
    for waiter in waiters { waiter.give() }
  }

  /// Calls `take` now and after each update, until it returns a result. Its own changes wake no waiter. Throws `canceled`.
  func wait<Success: Sendable>(
    for take: @Sendable (inout Value) -> Result<Success, ClientError>?
  ) async throws(ClientError) -> Success {
    while !Task.isCancelled {
      let waiter = OneShot<Void>()
      let result: Result<Success, ClientError>? = state.withLock { state in
        if let result = take(&state.value) { return result }
        state.waiters.append(waiter)
        return nil
      }
      if let result { return try result.get() }
      await withTaskCancellationHandler {
        await waiter.wait()
      } onCancel: {
        state.withLock { $0.waiters.removeAll { $0 === waiter } }
        waiter.give()
      }
    }
    throw .canceled()
  }
}
