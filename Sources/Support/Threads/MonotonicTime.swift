package import Glibc
import MartletBase

extension Duration {
  /// The duration in nanoseconds; 0 when it is negative.
  package var wholeNanoseconds: UInt64 {
    let (seconds, attoseconds) = components
    return UInt64(max(seconds, 0)) * 1_000_000_000 + UInt64(max(attoseconds, 0)) / 1_000_000_000
  }
}

/// A point on the machine's monotonic clock, in nanoseconds since an arbitrary start.
@usableFromInline
package struct MonotonicTime: Comparable, Sendable {
  package var nanoseconds: UInt64

  package init(nanoseconds: UInt64) {
    self.nanoseconds = nanoseconds
  }

  package static var now: MonotonicTime {
    MonotonicTime(nanoseconds: SystemTime.monotonicNanoseconds)
  }

  @usableFromInline
  package static func < (left: MonotonicTime, right: MonotonicTime) -> Bool {
    left.nanoseconds < right.nanoseconds
  }

  package func advanced(byNanoseconds count: UInt64) -> MonotonicTime {
    MonotonicTime(nanoseconds: nanoseconds + count)
  }

  /// Nanoseconds since `earlier`; 0 when that lies in the future.
  package func nanoseconds(since earlier: MonotonicTime) -> UInt64 {
    nanoseconds > earlier.nanoseconds ? nanoseconds - earlier.nanoseconds : 0
  }

  /// The time that has passed since then; 0 if it lies in the future.
  package var age: Duration { .nanoseconds(Self.now.nanoseconds(since: self)) }

  package static func after(_ duration: Duration) -> MonotonicTime {
    now.advanced(by: duration)
  }

  package func advanced(by duration: Duration) -> MonotonicTime {
    advanced(byNanoseconds: duration.wholeNanoseconds)
  }

  package var timespec: Glibc.timespec { SystemTime.timespec(nanoseconds: nanoseconds) }
}
