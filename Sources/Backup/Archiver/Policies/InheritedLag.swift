package import MartletBase
package import MartletRaft
package import MartletReplica

/// The age of the entries that a new leader finds missing in the backup. It is taken from their stamps, because `LagTracker`
/// knows only when this process has applied them.
package struct InheritedLag: Sendable {
  /// The term in which the member leads.
  package let term: Term
  /// The last missing entry, and the age of the first at a monotonic time. Nil once the backup has them all.
  private var missing: (last: LogIndex, age: Duration, nanoseconds: UInt64)?

  /// The backup reaches to `end`, and `entries` are the first ones after it. `clock` and `now` are the same moment.
  package init(
    from end: StreamPosition,
    to applied: StreamPosition,
    entries: [Entry],
    clock: Timestamp,
    now: UInt64
  ) {
    term = applied.term
    var time: Timestamp = entries.lazy.map(\.stamp).first { $0 != .unknown } ?? .unknown
    // A write without a stamp has the time of the preceding entry.
    if let first = entries.first, case .normal = first.payload, first.stamp == .unknown,
      applied.revision > end.revision
    {
      time = end.time
    }
    guard time != .unknown else { return }
    missing = (applied.index, .milliseconds(max(clock.milliseconds - time.milliseconds, 0)), now)
  }

  package mutating func note(backedUp index: LogIndex) {
    if let last = missing?.last, index >= last { missing = nil }
  }

  package func lag(now: UInt64) -> Duration {
    missing.map { $0.age + .nanoseconds(now - min($0.nanoseconds, now)) } ?? .zero
  }

  /// The lag that a leader reports; nil while `status` should wait for it. `inherited` is nil until it has listed the target.
  ///
  /// A new leader gets a moment to catch up: as a follower it has learned of uploads only now and then, and the stamps may be
  /// those of another clock.
  package static func reported(
    inherited: Duration?,
    sampled: Duration,
    isAudited: Bool,
    uploaderAge: Duration
  ) -> Duration? {
    let grace: Duration = ClusterObservation.firstListingTime
    let lag: Duration = max(inherited ?? grace, sampled)
    return uploaderAge >= grace || (isAudited && lag < grace) ? lag : nil
  }
}
