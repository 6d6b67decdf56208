import Synchronization

/// Limits how many long reads run at once in a process with a memory limit. Thread-safe.
///
/// The `MemoryGuard` sees a response only when it is written to its connection, so few may be in the making. A read leaves
/// before its response is sent: no reader waits for a client.
final class ReadQueue: Sendable {
  private struct State {
    var running = 0
    var waiting: ArraySlice<CheckedContinuation<Void, Never>> = []
  }

  private let runningMax: Int
  private let state = Mutex(State())

  init(runningMax: Int) {
    self.runningMax = runningMax
  }

  /// Waits for the caller's turn, which it must end with `leave`.
  func enter() async {
    await withCheckedContinuation { (reader: CheckedContinuation<Void, Never>) in
      let mayRun = state.withLock { state in
        guard state.running < runningMax else {
          state.waiting.append(reader)
          return false
        }
        state.running += 1
        return true
      }
      if mayRun { reader.resume() }
    }
  }

  func leave() {
    let next = state.withLock { state in
      if state.waiting.isEmpty { state.running -= 1 }
      return state.waiting.popFirst()
    }
    next?.resume()
  }
}
