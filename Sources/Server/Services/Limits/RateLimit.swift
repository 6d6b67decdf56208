import Synchronization

/// The rate of a user's requests or bytes on this member, shared by its event loops. Thread-safe, and without locks.
///
/// A token bucket in the form of the generic cell rate algorithm: one number holds the time at which the bucket is full
/// again. Times are nanoseconds of the monotonic clock.
package final class RateLimit: Sendable {
  /// The bucket holds the tokens of this time.
  private let burstNanoseconds: UInt64
  private static let second: UInt64 = 1_000_000_000
  /// Rejections are sent at this interval, after a burst of `promptRejections`.
  private static let rejectionInterval: UInt64 = 10_000_000
  private static let promptRejections: UInt64 = 20
  package static let delayMax: UInt64 = 1_000_000_000

  /// Bounds the wait after a large response under a tiny limit.
  private static let debtNanosecondsMax: UInt64 = 3600 * second

  /// Tokens per second; 0 without a limit.
  private let limit = Atomic<UInt64>(0)
  private let fullAt = Atomic<UInt64>(0)
  /// When all rejections so far will have been sent, if there were no burst.
  private let rejectionsSentAt = Atomic<UInt64>(0)

  private let windowStart = Atomic<UInt64>(0)
  private let windowCount = Atomic<UInt64>(0)
  private let previousRate = Atomic<UInt64>(0)

  package init(burstSeconds: Int64 = 1) {
    burstNanoseconds = UInt64(burstSeconds) * Self.second
  }

  /// 0 means unlimited. A new value fills the bucket, so that raising a limit helps at once.
  package func set(perSecond rate: Int64) {
    let new = UInt64(clamping: rate)
    if limit.exchange(new, ordering: .relaxed) != new { fullAt.store(0, ordering: .relaxed) }
  }

  /// Takes a token if there is one.
  package func admit(at now: UInt64) -> Bool {
    let limit: UInt64 = limit.load(ordering: .relaxed)
    if limit > 0 {
      let horizon = now + burstNanoseconds
      guard Self.advance(fullAt, by: Self.second / limit, from: now, upTo: horizon) != nil else {
        return false
      }
    }
    count(1, at: now)
    return true
  }

  /// Takes `amount` tokens, even if there are fewer.
  package func charge(_ amount: Int, at now: UInt64) {
    let limit: UInt64 = limit.load(ordering: .relaxed)
    if limit > 0 {
      let time: Double = Double(amount) * Double(Self.second) / Double(limit)
      let step = UInt64(min(time, Double(Self.debtNanosecondsMax)))
      _ = Self.advance(fullAt, by: step, from: now, upTo: now + 2 * Self.debtNanosecondsMax)
    }
    count(UInt64(amount), at: now)
  }

  /// Whether `charge` has taken more tokens than there were, and they are not repaid yet.
  package func isOverdrawn(at now: UInt64) -> Bool { debtNanoseconds(at: now) > 0 }

  /// The time until it is no longer overdrawn.
  package func debtNanoseconds(at now: UInt64) -> UInt64 {
    let full: UInt64 = fullAt.load(ordering: .relaxed)
    return full > now + burstNanoseconds ? full - now - burstNanoseconds : 0
  }

  /// How long to hold back a rejection. Occasional ones are sent at once. Those of a client that retries immediately are
  /// spread out, which bounds the work that it causes.
  package func rejectionDelay(at now: UInt64) -> UInt64 {
    let prompt = now + Self.promptRejections * Self.rejectionInterval
    let horizon = prompt + Self.delayMax
    guard
      let due = Self.advance(rejectionsSentAt, by: Self.rejectionInterval, from: now, upTo: horizon)
    else {
      // At random, so that the retries do not arrive together.
      return .random(in: Self.delayMax / 2...Self.delayMax)
    }
    return due > prompt ? due - prompt : 0
  }

  /// The tokens taken per second, over the last one or two seconds.
  package func rate(at now: UInt64) -> Int64 {
    let start = windowStart.load(ordering: .relaxed)
    guard now >= start + Self.second else { return Int64(previousRate.load(ordering: .relaxed)) }
    return Int64(Self.rate(windowCount.load(ordering: .relaxed), in: now - start))
  }

  /// Like `rate`, but at least the limit while it is overdrawn, because the debt then takes all new tokens.
  package func use(at now: UInt64) -> Int64 {
    max(rate(at: now), isOverdrawn(at: now) ? Int64(limit.load(ordering: .relaxed)) : 0)
  }

  private func count(_ amount: UInt64, at now: UInt64) {
    let start = windowStart.load(ordering: .relaxed)
    if now >= start + Self.second,
      windowStart.compareExchange(expected: start, desired: now, ordering: .relaxed).exchanged
    {
      let count = windowCount.exchange(0, ordering: .relaxed)
      previousRate.store(Self.rate(count, in: now - start), ordering: .relaxed)
    }
    windowCount.add(amount, ordering: .relaxed)
  }

  /// A window's tokens are all taken in its first second, so a long window means an idle user.
  private static func rate(_ count: UInt64, in nanoseconds: UInt64) -> UInt64 {
    guard nanoseconds < 2 * second else { return 0 }
    return UInt64((Double(count) * Double(second) / Double(nanoseconds)).rounded())
  }

  /// Moves `time`, which counts as at least `now`, ahead by `step` and returns it; nil if that would pass `horizon`.
  private static func advance(
    _ time: borrowing Atomic<UInt64>,
    by step: UInt64,
    from now: UInt64,
    upTo horizon: UInt64
  ) -> UInt64? {
    var current = time.load(ordering: .relaxed)
    while true {
      let next = max(current, now) + step
      guard next <= horizon else { return nil }
      let result = time.compareExchange(expected: current, desired: next, ordering: .relaxed)
      if result.exchanged { return next }
      current = result.original
    }
  }
}
