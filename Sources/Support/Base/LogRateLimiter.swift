import Synchronization

/// Limits how often one kind of log line is written, so that logging does not become the server's main work:
/// a burst, then a fixed number per second. Thread-safe.
package final class LogRateLimiter: Sendable {
  private struct State {
    var tokens: Double
    /// When `tokens` was brought up to date, in nanoseconds of the monotonic clock.
    var time: UInt64
    var leftOut = 0
  }

  private let burst: Double
  private let perSecond: Double
  private let state: Mutex<State>

  package init(
    burst: Int,
    perSecond: Int,
    now: UInt64 = SystemTime.monotonicNanoseconds
  ) {
    self.burst = Double(burst)
    self.perSecond = Double(perSecond)
    state = Mutex(State(tokens: Double(burst), time: now))
  }

  /// Asks whether a line may be written now. Returns how many were left out since the last one that was
  /// written, or nil when this one has to be left out, too.
  package func admit(now: UInt64 = SystemTime.monotonicNanoseconds) -> Int? {
    state.withLock { state in
      // Threads may ask in another order than that of their times.
      let seconds = Double(max(now, state.time) - state.time) / 1e9
      state.time = max(state.time, now)
      state.tokens = min(burst, state.tokens + seconds * perSecond)
      guard state.tokens >= 1 else {
        state.leftOut += 1
        return nil
      }
      state.tokens -= 1
      defer { state.leftOut = 0 }
      return state.leftOut
    }
  }
}
