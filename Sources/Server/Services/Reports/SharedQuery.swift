import MartletBase
import Synchronization

/// A query that may hang, such as one of a disk. At most one is in flight, and concurrent callers share its result.
/// Thread-safe.
package final class SharedQuery<Value: Sendable>: Sendable {
  package typealias Start = @Sendable (_ complete: @escaping @Sendable (Value?) -> Void) -> Void

  private struct State {
    var isInFlight = false
    var waiters: [OneShot<Value?>] = []
  }

  private let start: Start
  private let state = Mutex(State())

  /// `start` must not block, and must lead to at most one call of `complete`.
  package init(_ start: @escaping Start) {
    self.start = start
  }

  /// The result of the query in flight, or of a new one; nil when it fails or takes longer than `timeout`.
  package func value(within timeout: Duration) async -> Value? {
    let waiter = OneShot<Value?>()
    let wasInFlight = state.withLock { state in
      state.waiters.append(waiter)
      return exchange(&state.isInFlight, with: true)
    }
    if !wasInFlight { start { self.complete($0) } }
    let timer = Task {
      try? await Task.sleep(for: timeout)
      waiter.give(nil)
    }
    defer {
      timer.cancel()
      state.withLock { $0.waiters.removeAll { $0 === waiter } }
    }
    return await waiter.wait()
  }

  private func complete(_ value: Value?) {
    for waiter in state.withLock({ exchange(&$0, with: State()).waiters }) { waiter.give(value) }
  }
}
