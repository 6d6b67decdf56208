import MartletBase

/// The wall clock, against which certificates are checked.
package enum WallClock {
  /// Seconds since 1970.
  package static func seconds() -> Int { Int(SystemTime.wallNanoseconds / 1_000_000_000) }

  /// `2026-01-31T12:00:00Z`.
  package static func text(_ seconds: Int) -> String {
    let time = SystemTime.utc(secondsSince1970: Int64(seconds))
    func two(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
    return "\(time.year)-\(two(time.month))-\(two(time.day))T"
      + "\(two(time.hour)):\(two(time.minute)):\(two(time.second))Z"
  }
}
