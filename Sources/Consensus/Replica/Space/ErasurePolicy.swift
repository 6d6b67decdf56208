/// Decides when the records that compactions have only hidden are erased from the store's file: regularly, and when space is short.
package struct ErasurePolicy: Sendable {
  private static let hourNanoseconds: UInt64 = 3_600_000_000_000
  private static let intervalNanoseconds: UInt64 = 24 * hourNanoseconds
  private static let retryNanoseconds: UInt64 = 60_000_000_000

  private var deadline: UInt64
  private var notBefore: UInt64 = 0

  /// `now` is in nanoseconds. The age of hidden records is not stored, so those that a start finds are erased after an hour.
  package init(now: UInt64) {
    deadline = now + Self.hourNanoseconds
  }

  /// Call it regularly. `quotaBytes` is nil when there is no limit.
  package mutating func shouldBegin(
    hiddenCount: Int,
    _ sizes: DefragmentationPolicy.Sizes,
    quotaBytes: Int?,
    now: UInt64
  ) -> Bool {
    guard hiddenCount > 0 else {
      deadline = now + Self.intervalNanoseconds
      return false
    }
    let limit = min(quotaBytes ?? .max, sizes.bytesOnDisk + sizes.freeBytes)
    return now >= notBefore && (now >= deadline || sizes.bytesInUse > limit / 4 * 3)
  }

  package mutating func ended(begin: UInt64, now: UInt64, hasFailed: Bool) {
    if hasFailed {
      notBefore = now + Self.retryNanoseconds
    } else {
      deadline = begin + Self.intervalNanoseconds
    }
  }
}
