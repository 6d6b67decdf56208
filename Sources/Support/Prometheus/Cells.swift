import CoreMetrics
package import MartletBase
import Synchronization

/// A counter of whole numbers. Any thread may use it.
package final class CounterCell: CounterHandler {
  private let total = Atomic<Int64>(0)

  package init() {}

  /// Ignores negative amounts, because a counter never falls.
  package func increment(by amount: Int64) {
    guard amount > 0 else { return }
    total.wrappingAdd(amount, ordering: .relaxed)
  }

  package func reset() {
    total.store(0, ordering: .relaxed)
  }

  package var value: Int64 { total.load(ordering: .relaxed) }
}

/// A floating-point number that any thread may change.
struct AtomicDouble: ~Copyable {
  private let bits = Atomic<UInt64>(0)

  var value: Double { Double(bitPattern: bits.load(ordering: .relaxed)) }

  func set(_ value: Double) {
    bits.store(value.bitPattern, ordering: .relaxed)
  }

  func add(_ amount: Double) {
    var old = bits.load(ordering: .relaxed)
    while true {
      let new = (Double(bitPattern: old) + amount).bitPattern
      let (exchanged, original) = bits.weakCompareExchange(
        expected: old,
        desired: new,
        ordering: .relaxed
      )
      if exchanged { return }
      old = original
    }
  }
}

/// A counter of fractional amounts. Any thread may use it.
package final class SumCell: FloatingPointCounterHandler {
  private let total = AtomicDouble()

  package init() {}

  /// Ignores amounts that are negative, infinite or not a number.
  package func increment(by amount: Double) {
    guard amount > 0, amount.isFinite else { return }
    total.add(amount)
  }

  package func reset() {
    total.set(0)
  }

  package var value: Double { total.value }
}

/// A number that can go up and down. Any thread may change it.
package final class GaugeCell: MeterHandler, RecorderHandler {
  private let current = AtomicDouble()

  package init() {}

  package func set(_ value: Int64) { current.set(Double(value)) }
  package func set(_ value: Double) { current.set(value) }
  package func increment(by amount: Double) { current.add(amount) }
  package func decrement(by amount: Double) { current.add(-amount) }
  package func record(_ value: Int64) { set(value) }
  package func record(_ value: Double) { set(value) }

  package var value: Double { current.value }
}

/// A histogram to which any thread may add. As a timer it takes nanoseconds and records seconds.
package final class HistogramCell: RecorderHandler, TimerHandler {
  private let values: Mutex<BucketHistogram>

  package init(bounds: [Double]) {
    values = Mutex(BucketHistogram(bounds: bounds))
  }

  /// Records `count` values that all belong into the bucket of `value`, which is their average.
  package func observe(_ value: Double, count: UInt64 = 1) {
    values.withLock { $0.note(value, count: count) }
  }

  package func record(_ value: Int64) { observe(Double(value)) }
  package func record(_ value: Double) { observe(value) }
  package func recordNanoseconds(_ duration: Int64) { observe(Double(duration) / 1e9) }

  package var current: BucketHistogram { values.withLock { $0 } }
}
