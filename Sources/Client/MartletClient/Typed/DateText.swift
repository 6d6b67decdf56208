#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// A date and time in ISO 8601. Foundation converts only the whole seconds, because it truncates a fraction to milliseconds.
struct DateText {
  private let day: Substring
  private let time: Substring
  /// With its point; may be empty.
  private let fraction: Substring
  private let zone: Substring

  /// The last second of the year 9999. Python's latest date would otherwise be rounded to a year that it cannot read.
  private static let lastSecond = Date(timeIntervalSince1970: 253_402_300_799)

  /// A space may replace the T, as in Python's `str`.
  init(_ text: String) {
    day = text.prefix { !"Tt ".contains($0) }
    time = text[day.endIndex...].dropFirst().prefix { $0.isNumber || $0 == ":" }
    fraction = text[time.endIndex...].prefix { $0.isNumber || $0 == "." }
    zone = text[fraction.endIndex...]
  }

  var hasZone: Bool { !zone.isEmpty }

  /// Nil if the text is invalid. `assumed` applies if it has no zone.
  func date(in assumed: TimeZone) -> Date? {
    let style: Date.ISO8601FormatStyle = Self.style(in: hasZone ? nil : assumed)
    guard let whole = try? style.parse("\(day)T\(time)\(zone)"), let part = Double("0" + fraction)
    else { return nil }
    // Foundation would move a day such as February 30 into the next month.
    if day.suffix(2) > "28" {
      let days: Date.ISO8601FormatStyle = .iso8601.year().month().day()
      guard (try? days.parse(String(day)))?.formatted(days).suffix(2) == day.suffix(2) else {
        return nil
      }
    }
    return whole + part
  }

  /// In UTC with a Z, or in `zone` without an offset. The fraction has 0, 3 or 6 digits.
  static func format(_ date: Date, in zone: TimeZone?) -> String {
    let exact: Double = date.timeIntervalSinceReferenceDate
    var whole = Date(timeIntervalSinceReferenceDate: exact.rounded(.down))
    let part: Double = date.timeIntervalSince(whole)
    // A date that is centuries away is less precise than a microsecond.
    let milliseconds: Double = (part * 1000).rounded()
    let isWholeMillisecond: Bool = abs(part - milliseconds / 1000) <= exact.ulp
    var microseconds = Int(isWholeMillisecond ? milliseconds * 1000 : (part * 1e6).rounded())
    whole += Double(microseconds / 1_000_000)
    microseconds = whole > lastSecond ? 999_999 : microseconds % 1_000_000
    let digits: Substring = String(1_000_000 + microseconds).dropFirst()
      .prefix(microseconds.isMultiple(of: 1000) ? 3 : 6)
    return min(whole, lastSecond).formatted(style(in: zone ?? .gmt))
      + (microseconds == 0 ? "" : ".\(digits)") + (zone == nil ? "Z" : "")
  }

  private static func style(in zone: TimeZone?) -> Date.ISO8601FormatStyle {
    guard let zone else { return .iso8601 }
    return Date.ISO8601FormatStyle(timeZone: zone).year().month().day()
      .time(includingFractionalSeconds: false)
  }
}
