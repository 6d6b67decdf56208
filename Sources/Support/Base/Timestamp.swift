/// A wall-clock time with a resolution of one millisecond.
package struct Timestamp: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Milliseconds since 1970, at most the end of the year 9999.
  package let milliseconds: Int64

  /// The time of revisions that were written without one.
  package static let unknown = Timestamp(milliseconds: 0)
  private static let millisecondsMax: Int64 = 253_402_300_799_999

  /// Clamps the time to the years 1970 to 9999.
  package init(milliseconds: Int64) {
    self.milliseconds = min(max(milliseconds, 0), Self.millisecondsMax)
  }

  package static var now: Timestamp {
    Timestamp(milliseconds: SystemTime.wallNanoseconds / 1_000_000)
  }

  package static func < (left: Self, right: Self) -> Bool {
    left.milliseconds < right.milliseconds
  }

  /// The time in UTC, in the format of RFC 3339: `2026-12-25T10:15:00.250Z`.
  package var description: String {
    let time = SystemTime.utc(secondsSince1970: milliseconds / 1000)
    func digits(_ value: Int, _ count: Int = 2) -> String {
      String(("000" + String(value)).suffix(count))
    }
    return "\(time.year)-\(digits(time.month))-\(digits(time.day))T\(digits(time.hour)):"
      + "\(digits(time.minute)):\(digits(time.second)).\(digits(Int(milliseconds % 1000), 3))Z"
  }
}
