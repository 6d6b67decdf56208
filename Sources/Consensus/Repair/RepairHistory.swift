package import MartletMemberFiles

/// The repairs that a member has begun. It limits their rate, so that a failing disk does not keep the leader busy with
/// snapshots. Times are seconds since 1970.
package struct RepairHistory: Equatable, Sendable {
  package private(set) var counts: [Damage.Cause: Int] = [:]
  /// When the latest repairs began, oldest first.
  private var times: [Int64] = []

  /// This many repairs within the window begin at once. The next waits `firstDelaySeconds`, and each further one twice as
  /// long as the one before.
  private static let undelayedCount = 3
  private static let windowSeconds: Int64 = 24 * 3600
  private static let firstDelaySeconds: Int64 = 60
  private static let delaySecondsMax: Int64 = 3600
  private static let timesMax = 32

  package init() {}

  package mutating func add(_ cause: Damage.Cause, at now: Int64) {
    counts[cause, default: 0] += 1
    times = (times + [now]).suffix(Self.timesMax)
  }

  /// The counts alone.
  package var withoutDelay: RepairHistory {
    var history = self
    history.times = []
    return history
  }

  /// The number of repairs in the 24 hours up to and including the latest one.
  package var recentCount: Int {
    guard let last = times.last else { return 0 }
    return times.count { $0 > last - Self.windowSeconds && $0 <= last }
  }

  /// How much longer the latest repair has to wait. A clock that was set back does not prolong the delay.
  package func delaySeconds(now: Int64) -> Int64 {
    let excess = recentCount - Self.undelayedCount
    guard excess > 0, let last = times.last else { return 0 }
    let delay = min(Self.firstDelaySeconds << (excess - 1), Self.delaySecondsMax)
    return min(max(last + delay - now, 0), delay)
  }

  /// A missing or damaged file gives an empty history.
  package init(_ fields: RecordFile.Fields?) {
    for cause in Damage.Cause.allCases {
      counts[cause] = fields?[cause.rawValue].flatMap { Int($0) }
    }
    times = fields?["times"]?.split(separator: ",").compactMap { Int64($0) } ?? []
  }

  package var fields: RecordFile.Fields {
    var fields = ["times": times.map { String($0) }.joined(separator: ",")]
    for (cause, count) in counts { fields[cause.rawValue] = String(count) }
    return fields
  }
}
