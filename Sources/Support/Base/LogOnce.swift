import Synchronization

/// The causes of trouble that were logged already, so that each is logged once and not with every attempt.
/// Thread-safe.
package final class LogOnce<Cause: Hashable & Sendable>: Sendable {
  private struct State {
    var known: Set<Cause> = []
    var since: UInt64 = 0
  }

  private let state = Mutex(State())
  /// The time after which all causes are forgotten; nil: only `forget` does that.
  private let memoryNanoseconds: UInt64?

  /// The most causes that are remembered. Others are not logged until these are forgotten.
  private static var knownMax: Int { 64 }

  package init(memoryNanoseconds: UInt64? = nil) {
    self.memoryNanoseconds = memoryNanoseconds
  }

  /// Whether a cause is to be logged: it was not logged since causes were last forgotten.
  package func isNew(_ cause: Cause, now: UInt64 = SystemTime.monotonicNanoseconds) -> Bool {
    state.withLock { state in
      if let memoryNanoseconds, now &- state.since >= memoryNanoseconds {
        state = State(since: now)
      }
      return state.known.count < Self.knownMax && state.known.insert(cause).inserted
    }
  }

  /// Forgets all causes, since the trouble is over. Returns whether there were any.
  @discardableResult
  package func forget() -> Bool {
    state.withLock { state in
      defer { state.known.removeAll() }
      return !state.known.isEmpty
    }
  }
}
