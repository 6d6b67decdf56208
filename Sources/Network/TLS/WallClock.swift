#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The wall clock, which certificates go by.
package enum WallClock {
  /// Seconds since 1970.
  package static func seconds() -> Int { time(nil) }

  /// `2026-01-31T12:00:00Z`.
  static func text(_ seconds: Int) -> String {
    var seconds = seconds
    var parts = tm()
    var buffer = [CChar](repeating: 0, count: 64)
    guard gmtime_r(&seconds, &parts) != nil else { return "\(seconds)" }
    let length = strftime(&buffer, buffer.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
    return String(decoding: buffer.prefix(length).map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }
}
