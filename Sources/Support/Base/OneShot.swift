import Synchronization

/// A value that is given once, and for which one task can wait. Thread-safe.
package final class OneShot<Value: Sendable>: Sendable {
  private struct State {
    var value: Value?
    var waiter: CheckedContinuation<Value, Never>?
  }

  private let state = Mutex(State())

  package init() {}

  package var isGiven: Bool { state.withLock { $0.value != nil } }

  /// Ends the wait. Only the first value counts.
  package func give(_ value: Value) {
    _ = offer(value)
  }

  /// Like `give`. Returns whether the value was the first.
  package func offer(_ value: Value) -> Bool {
    let (isFirst, waiter) = state.withLock { state -> (Bool, CheckedContinuation<Value, Never>?) in
      guard state.value == nil else { return (false, nil) }
      state.value = value
      return (true, state.waiter.take())
    }
    waiter?.resume(returning: value)
    return isFirst
  }

  /// Like `wait`, but the task's cancellation gives `fallback`.
  package func wait(ifCancelled fallback: Value) async -> Value {
    await withTaskCancellationHandler {
      await wait()
    } onCancel: {
      give(fallback)
    }
  }

  /// Suspends until there is a value. To be called once. Does not notice the task's cancellation.
  package func wait() async -> Value {
    await withCheckedContinuation { continuation in
      let value = state.withLock { state in
        if state.value == nil { state.waiter = continuation }
        return state.value
      }
      if let value { continuation.resume(returning: value) }
    }
  }
}

extension OneShot<Void> {
  package func give() { give(()) }
}
