import MartletBase

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// The wall clock, against which certificates are checked.
package enum WallClock {
  /// Seconds since 1970.
  package static func seconds() -> Int { Int(SystemTime.wallNanoseconds / 1_000_000_000) }

  /// `2026-01-31T12:00:00Z`.
  package static func text(_ seconds: Int) -> String {
    Date(timeIntervalSince1970: Double(seconds)).formatted(.iso8601)
  }
}
