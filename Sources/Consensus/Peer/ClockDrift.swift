/// How far a peer's clock is from this member's.
package struct ClockDrift: Hashable, Sendable {
  /// Positive when the peer's clock is ahead. The truth is at most half of the round trip away.
  package let nanoseconds: Int64
  /// The time from the question to the answer.
  package let roundTripNanoseconds: UInt64

  private static let nanosecondsMax: UInt64 = 1_000_000_000

  /// Compares the time that a peer has told with the time at which that arrived, both in nanoseconds since 1970. Returns nil
  /// when the peer has told none.
  package init?(of peerClock: Int64, received: Int64, roundTripNanoseconds: UInt64) {
    guard peerClock != 0 else { return nil }
    let halfWay = Int64(clamping: roundTripNanoseconds / 2)
    // A peer may say anything.
    let (difference, isHuge) = peerClock.subtractingReportingOverflow(received &- halfWay)
    nanoseconds = isHuge ? (peerClock < 0 ? .min : .max) : difference
    self.roundTripNanoseconds = roundTripNanoseconds
  }

  /// Whether the clocks certainly differ by more than a second, however long the call took.
  package var isHigh: Bool {
    nanoseconds.magnitude > Self.nanosecondsMax + roundTripNanoseconds / 2
  }
}
