/// Classifies a link by its last two round trips. The gap between the thresholds keeps leadership from moving back and forth.
struct PeerDistance {
  static let slowMilliseconds: UInt64 = 200
  private static let fastMilliseconds: UInt64 = 50

  /// In milliseconds, the newest last.
  private var roundTrips: [UInt64] = []

  var isFar: Bool { roundTrips.count { $0 >= Self.slowMilliseconds } == 2 }
  var isNear: Bool { roundTrips.count { $0 < Self.fastMilliseconds } == 2 }

  mutating func note(nanoseconds: UInt64) {
    roundTrips = roundTrips.suffix(1) + [nanoseconds / 1_000_000]
  }
}
