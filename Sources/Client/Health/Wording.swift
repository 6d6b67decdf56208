import MartletKeyTools

/// Phrases for people.
package enum Wording {
  /// Text from a server, which must not break a line or control a terminal.
  package static func printable(_ text: String) -> String {
    String(decoding: KeyText.line(Array(text.utf8)), as: UTF8.self)
  }

  /// Turns the system's `Connection refused` into a part of a sentence.
  static func clause(_ reason: String) -> String {
    let isWord = reason.dropFirst().first?.isLowercase == true
    return isWord ? reason.prefix(1).lowercased() + reason.dropFirst() : reason
  }

  /// `1 member`, `3 members`.
  static func count(_ number: some BinaryInteger, _ noun: String) -> String {
    "\(number) \(noun)\(number == 1 ? "" : "s")"
  }

  /// `a`, `a and b`, `a, b and c`.
  static func list(_ items: [String]) -> String {
    guard items.count > 1, let last = items.last else { return items.first ?? "" }
    return "\(items.dropLast().joined(separator: ", ")) and \(last)"
  }

  /// In the largest unit of which there are at least two.
  static func duration(seconds: UInt64) -> String {
    let units: [(seconds: UInt64, name: String)] = [
      (365 * 86_400, "year"), (86_400, "day"), (3600, "hour"), (60, "minute"),
    ]
    let unit = units.first { seconds >= 2 * $0.seconds } ?? (1, "second")
    return count(seconds / unit.seconds, unit.name)
  }

  /// `0.4 ms`, `400 ms`, `3.2 s`.
  static func duration(microseconds: UInt64) -> String {
    switch microseconds {
    case ..<10_000: "\(microseconds / 1000).\(microseconds / 100 % 10) ms"
    case ..<1_000_000: "\(microseconds / 1000) ms"
    default: "\(microseconds / 1_000_000).\(microseconds / 100_000 % 10) s"
    }
  }

  /// `expires in 12 days`, `expired 3 hours ago`. Both times are in seconds since 1970.
  static func expiry(_ time: Int64, now: Int64) -> String {
    let distance = duration(seconds: UInt64(clamping: (Int128(time) - Int128(now)).magnitude))
    return time > now ? "expires in \(distance)" : "expired \(distance) ago"
  }
}
