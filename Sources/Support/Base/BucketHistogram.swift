/// Counts values by their size, as Prometheus' histograms do. A plain value: whoever shares one guards it.
package struct BucketHistogram: Sendable, Hashable {
  /// The upper bounds of the buckets, ascending. One more bucket has what is above them all.
  package let bounds: [Double]
  /// The number of values in each bucket, not cumulated.
  package private(set) var counts: [UInt64]
  package private(set) var sum = 0.0

  package init(bounds: [Double]) {
    self.bounds = bounds
    counts = Array(repeating: 0, count: bounds.count + 1)
  }

  /// The number of all values.
  package var count: UInt64 { counts.reduce(0, &+) }

  /// Counts a value, or several that belong into one bucket and have this average. Infinite values and NaN
  /// are ignored.
  package mutating func note(_ value: Double, count: UInt64 = 1) {
    guard value.isFinite else { return }
    counts[bounds.firstIndex { value <= $0 } ?? bounds.count] &+= count
    sum += value * Double(count)
  }

  package mutating func note(nanoseconds: UInt64) {
    note(Double(nanoseconds) / 1e9)
  }

  /// Adds what a histogram with the same bounds has counted.
  package mutating func add(_ other: BucketHistogram) {
    precondition(bounds == other.bounds, "histograms with different bounds")
    for index in counts.indices { counts[index] &+= other.counts[index] }
    sum += other.sum
  }
}

// Bounds of buckets.
extension [Double] {
  /// For the durations of calls, in seconds: the same as in Prometheus' client libraries.
  package static let callSeconds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

  /// Each is twice the one before.
  package static func doubling(from first: Double, count: Int) -> [Double] {
    (0..<count).map { first * Double(1 << $0) }
  }
}
