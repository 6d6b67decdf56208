import Synchronization

/// The request rate of one user on this member, shared by its event loops. Thread-safe, and without locks.
///
/// A token bucket in the form of the generic cell rate algorithm: one number holds the time at which the bucket is full
/// again. Times are nanoseconds of the monotonic clock.
package final class RateLimit: Sendable {
  /// The bucket holds the requests of this time.
  private let burstNanoseconds: UInt64
  private static let second: UInt64 = 1_000_000_000
  /// Rejections are sent at this interval, after a burst of `promptRejections`.
  private static let rejectionInterval: UInt64 = 10_000_000
  private static let promptRejections: UInt64 = 20
  package static let delayMax: UInt64 = 1_000_000_000

  /// The time per request; 0 without a limit.
  private let interval = Atomic<UInt64>(0)
  private let fullAt = Atomic<UInt64>(0)
  /// When all rejections so far will have been sent, if there were no burst.
  private let rejectionsSentAt = Atomic<UInt64>(0)

  private let windowStart = Atomic<UInt64>(0)
  private let windowCount = Atomic<UInt64>(0)
  private let previousRate = Atomic<UInt64>(0)

  package init(burstSeconds: Int64 = 1) {
    burstNanoseconds = UInt64(burstSeconds) * Self.second
  }

  /// 0 means unlimited.
  package func set(perSecond rate: Int64) {
    interval.store(rate > 0 ? Self.second / UInt64(rate) : 0, ordering: .relaxed)
  }

  /// Takes a token if there is one.
  package func admit(at now: UInt64) -> Bool {
    let interval = interval.load(ordering: .relaxed)
    if interval > 0 {
      let horizon = now + burstNanoseconds
      guard Self.advance(fullAt, by: interval, from: now, upTo: horizon) != nil else {
        return false
      }
    }
    count(at: now)
    return true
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

  /// Admitted requests per second, over the last one or two seconds.
  package func rate(at now: UInt64) -> Int64 {
    let start = windowStart.load(ordering: .relaxed)
    guard now >= start + Self.second else { return Int64(previousRate.load(ordering: .relaxed)) }
    return Int64(Self.rate(windowCount.load(ordering: .relaxed), in: now - start))
  }

  private func count(at now: UInt64) {
    let start = windowStart.load(ordering: .relaxed)
    if now >= start + Self.second,
      windowStart.compareExchange(expected: start, desired: now, ordering: .relaxed).exchanged
    {
      let count = windowCount.exchange(0, ordering: .relaxed)
      previousRate.store(Self.rate(count, in: now - start), ordering: .relaxed)
    }
    windowCount.add(1, ordering: .relaxed)
  }

  /// A window's requests all lie in its first second, so a long window means an idle user.
  private static func rate(_ count: UInt64, in nanoseconds: UInt64) -> UInt64 {
    nanoseconds < 2 * second ? (count * second + nanoseconds / 2) / nanoseconds : 0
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
