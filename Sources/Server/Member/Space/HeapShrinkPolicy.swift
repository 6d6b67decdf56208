/// Decides when a member returns malloc's free memory to the system, and how often it measures its memory. It has no I/O.
///
/// Each heap keeps what its threads have freed, where the threads of other heaps do not find it. The closer the process is to its
/// limit, the less of that may add up.
package struct HeapShrinkPolicy: Sendable {
  /// The anonymous memory of the process, and the part that keys and leases take.
  package struct Usage: Sendable {
    var totalBytes: Int
    var dataBytes: Int

    package init(totalBytes: Int, dataBytes: Int) {
      self.totalBytes = totalBytes
      self.dataBytes = dataBytes
    }

    var otherBytes: Int { totalBytes - dataBytes }
  }

  private static let regularPauseNanoseconds: ClosedRange<UInt64> = 5_000_000_000...120_000_000_000
  /// The regular pause and the shortest one, as multiples of the last run's processor time. Other threads may have waited for a
  /// heap during that time.
  private static let regularPauseFactor: UInt64 = 1000
  private static let shortestPauseFactor: UInt64 = 4
  private static let measurementPauseNanoseconds: ClosedRange<UInt64> = 10_000_000...5_000_000_000
  private static let growthBytesMin: Int = 1 << 20

  var limitBytes: Int
  /// The least memory that the process has held beside its data since the last run.
  private var lowestOtherBytes: Int = .max
  private var earliest: UInt64
  private var latest: UInt64

  /// Times are nanoseconds of a monotonic clock.
  package init(limitBytes: Int?, now: UInt64) {
    self.limitBytes = limitBytes ?? .max
    earliest = now
    latest = now + Self.regularPauseNanoseconds.lowerBound
  }

  /// Notes a measurement, and returns whether the heap is to be shrunk.
  package mutating func isDue(_ usage: Usage, now: UInt64) -> Bool {
    lowestOtherBytes = min(lowestOtherBytes, usage.otherBytes)
    let growthBytesMax: Int = max(Self.growthBytesMin, min(limitBytes / 32, freeBytes(usage) / 8))
    return now >= latest
      || (now >= earliest && usage.otherBytes - lowestOtherBytes > growthBytesMax)
  }

  /// Notes a run that has taken `nanoseconds` of processor time, and has left `usage`.
  package mutating func noteShrunk(to usage: Usage, nanoseconds: UInt64, now: UInt64) {
    lowestOtherBytes = usage.otherBytes
    earliest = now + nanoseconds * Self.shortestPauseFactor
    latest = now + Self.regularPauseNanoseconds.clamp(nanoseconds * Self.regularPauseFactor)
  }

  /// The time until the next measurement, in which half of the free memory is allocated at one byte per nanosecond.
  package func pauseNanoseconds(after usage: Usage) -> UInt64 {
    Self.measurementPauseNanoseconds.clamp(UInt64(freeBytes(usage) / 2))
  }

  private func freeBytes(_ usage: Usage) -> Int { max(0, limitBytes - usage.totalBytes) }
}

extension ClosedRange {
  fileprivate func clamp(_ value: Bound) -> Bound {
    Swift.min(Swift.max(value, lowerBound), upperBound)
  }
}
