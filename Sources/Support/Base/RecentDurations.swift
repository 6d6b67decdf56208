/// Summarizes the durations that were measured within the last minute. Times are in nanoseconds of a monotonic clock.
package struct RecentDurations: Sendable {
  package struct Summary: Sendable, Equatable {
    package var count: UInt64 = 0
    package var totalNanoseconds: UInt64 = 0
    package var maxNanoseconds: UInt64 = 0
    /// The durations from the threshold on. A mean would hide them among many short ones.
    package var slowCount: UInt64 = 0
    package var slowNanoseconds: UInt64 = 0

    fileprivate mutating func add(_ other: Summary) {
      count += other.count
      totalNanoseconds += other.totalNanoseconds
      maxNanoseconds = max(maxNanoseconds, other.maxNanoseconds)
      slowCount += other.slowCount
      slowNanoseconds += other.slowNanoseconds
    }
  }

  private static let periodCount: UInt64 = 12
  private static let periodNanoseconds: UInt64 = 5_000_000_000

  private let slowNanoseconds: UInt64
  /// The oldest first.
  private var periods: [(number: UInt64, summary: Summary)] = []

  /// Durations from this threshold on count as slow.
  package init(slowMilliseconds: UInt64) {
    slowNanoseconds = slowMilliseconds * 1_000_000
  }

  package mutating func note(nanoseconds: UInt64, now: UInt64) {
    let number: UInt64 = now / Self.periodNanoseconds
    if periods.last.map({ $0.number < number }) ?? true {
      periods.removeAll { $0.number + Self.periodCount <= number }
      periods.append((number, Summary()))
    }
    var sample = Summary(count: 1, totalNanoseconds: nanoseconds, maxNanoseconds: nanoseconds)
    if nanoseconds >= slowNanoseconds {
      sample.slowCount = 1
      sample.slowNanoseconds = nanoseconds
    }
    periods[periods.count - 1].summary.add(sample)
  }

  package func summary(now: UInt64) -> Summary {
    let number: UInt64 = now / Self.periodNanoseconds
    var sum = Summary()
    for period in periods where period.number + Self.periodCount > number {
      sum.add(period.summary)
    }
    return sum
  }
}
