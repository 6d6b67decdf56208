import NIOCore

/// A budget for events, as a token bucket: it starts full, events take tokens, and time refills it.
struct TokenBucket {
  private let burst: Int
  private let perSecond: Int
  private var tokens: Int
  private var refilledAt: NIODeadline

  init(burst: Int, perSecond: Int, now: NIODeadline) {
    self.burst = burst
    self.perSecond = perSecond
    tokens = burst
    refilledAt = now
  }

  /// Takes tokens. Returns false when there are not enough: the peer is over its budget.
  mutating func take(_ count: Int = 1, now: NIODeadline) -> Bool {
    if tokens < count { refill(now: now) }
    guard tokens >= count else { return false }
    tokens -= count
    return true
  }

  /// Gives tokens back, up to the burst. Tokens that were earned beyond the burst are kept.
  mutating func give(_ count: Int) {
    tokens = max(tokens, min(burst, tokens + count))
  }

  /// Adds tokens that may exceed the burst, by up to `beyondMax`.
  mutating func earn(_ count: Int, beyondMax: Int) {
    tokens = max(tokens, min(burst + beyondMax, tokens + count))
  }

  // Called only when there are too few tokens. Adds those for the whole time since the last refill,
  // but no more than the burst holds.
  private mutating func refill(now: NIODeadline) {
    let elapsed = max(0, (now - refilledAt).nanoseconds)
    let seconds = Int(elapsed / 1_000_000_000)
    let gained =
      seconds >= burst
      ? burst
      : seconds * perSecond + Int(elapsed % 1_000_000_000) * perSecond / 1_000_000_000
    guard gained > 0 else { return }
    give(gained)
    refilledAt = now
  }
}
