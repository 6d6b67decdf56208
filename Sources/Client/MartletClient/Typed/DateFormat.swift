#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

extension PortableJSONCoder {
  /// How dates are read and written. A date is written in the form in which it was read, so that the program which has
  /// written a record can still read it after a change.
  public struct DateFormat: Hashable, Sendable {
    private enum Form: Hashable {
      /// The time zone of a text that has none; nil if a text must have one.
      case text(TimeZone?)
      case unixSeconds, fractionalUnixSeconds, unixMilliseconds, secondsSince2001
    }

    private let form: Form

    /// A text with any offset, as from Go's `time.Time`. It is written in UTC, rounded to microseconds.
    public static let iso8601 = DateFormat(form: .text(nil))
    /// Whole seconds since 1970, as from Go's `Unix()`. A date is rounded down.
    public static let unixSeconds = DateFormat(form: .unixSeconds)
    /// Seconds since 1970 with a fraction, as from Python's `time.time()`.
    public static let fractionalUnixSeconds = DateFormat(form: .fractionalUnixSeconds)
    /// Milliseconds since 1970, as in Java and JavaScript. A date is rounded to whole ones.
    public static let unixMilliseconds = DateFormat(form: .unixMilliseconds)
    /// Seconds since 2001, as from Foundation's `JSONEncoder`. It also reads ``iso8601``.
    public static let secondsSince2001 = DateFormat(form: .secondsSince2001)

    /// A text without an offset, as from Python's `datetime.now().isoformat()`, in the time zone of its writer.
    public static func iso8601WithoutZone(in zone: TimeZone) -> DateFormat {
      DateFormat(form: .text(zone))
    }

    /// The years 1 to 9999 in any time zone, in seconds since 1970.
    private static let years: ClosedRange<Double> = -62_135_856_000...253_402_387_200

    func encode(_ date: Date, to encoder: any Encoder) throws {
      let seconds: Double = date.timeIntervalSince1970
      guard form == .secondsSince2001 || Self.years.contains(seconds) else {
        let reason: String = "A date must be in the years 1 to 9999."
        throw EncodingError.invalidValue(
          seconds,
          .init(codingPath: encoder.codingPath, debugDescription: reason)
        )
      }
      switch form {
      case .text(let zone): try DateText.format(date, in: zone).encode(to: encoder)
      case .unixSeconds: try Int64(seconds.rounded(.down)).encode(to: encoder)
      case .fractionalUnixSeconds: try seconds.encode(to: encoder)
      case .unixMilliseconds: try Int64((seconds * 1000).rounded()).encode(to: encoder)
      case .secondsSince2001: try date.encode(to: encoder)
      }
    }

    func decode(from decoder: any Decoder) throws -> Date {
      let container: any SingleValueDecodingContainer = try decoder.singleValueContainer()
      if let number = try? container.decode(Double.self) { return try date(number, container) }
      let text = DateText(try container.decode(String.self))
      let zone: TimeZone? = if case .text(let zone) = form { zone } else { nil }
      guard let date = text.date(in: zone ?? .gmt) else {
        throw container.failure(
          "the text is not a date and time such as 2027-01-02T10:15:30Z; declare it as String"
        )
      }
      if text.hasZone, self != .iso8601, self != .secondsSince2001 {
        throw container.failure("the date is a text with a time zone; use .json(dates: .iso8601)")
      }
      if !text.hasZone, zone == nil {
        throw container.failure(
          "the date has no time zone; name that of its writer, as in "
            + ".json(dates: .iso8601WithoutZone(in: .gmt))"
        )
      }
      return date
    }

    private func date(
      _ number: Double,
      _ container: any SingleValueDecodingContainer
    ) throws(DecodingError) -> Date {
      switch form {
      case .text:
        throw container.failure(
          "the date is a number; name its unit with .json(dates:): .unixSeconds, "
            + ".fractionalUnixSeconds, .unixMilliseconds or .secondsSince2001"
        )
      case .secondsSince2001: return Date(timeIntervalSinceReferenceDate: number)
      case .unixSeconds where number != number.rounded():
        throw container.failure("the date has a fraction; use .json(dates: .fractionalUnixSeconds)")
      case .unixSeconds, .fractionalUnixSeconds, .unixMilliseconds:
        let seconds: Double = form == .unixMilliseconds ? number / 1000 : number
        guard Self.years.contains(seconds) else {
          throw container.failure(
            "the date is not in the years 1 to 9999; use .json(dates: .unixMilliseconds) for "
              + "milliseconds, and an Int64 for smaller units"
          )
        }
        return Date(timeIntervalSince1970: seconds)
      }
    }
  }
}

extension SingleValueDecodingContainer {
  func failure(_ reason: String) -> DecodingError {
    .dataCorruptedError(in: self, debugDescription: reason)
  }
}
