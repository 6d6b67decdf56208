import MartletMVCC
import MartletPrometheus

extension MemberMetrics {
  /// Sets the metric of each feature gate to 1 if it is on, else to 0. Called once.
  func show(featureGates gates: [String]) {
    for gate in FeatureGates.stages {
      registry.gauge(
        MetricCatalog.featureGates.name,
        [MetricLabel("name", gate.name), MetricLabel("stage", gate.stage)]
      ).set(Int64(FeatureGates.isOn(gate.name, in: gates) ? 1 : 0))
    }
  }

  /// Records the outcome of a health check. `type` is `livez` or `readyz`.
  func note(_ check: Check, type: String, isPassed: Bool) {
    let labels = [MetricLabel("name", check.rawValue), MetricLabel("type", type)]
    registry.gauge(MetricCatalog.checkResults.name, labels).set(Int64(isPassed ? 1 : 0))
    let status = MetricLabel("status", isPassed ? "success" : "error")
    registry.counter(MetricCatalog.checks.name, labels + [status]).increment(by: 1)
  }
}

/// Measures how long ranges take: of one in 16, unless all are to be measured, because reading the clock
/// costs a notable part of a short range's time.
struct RangeTimes: Sendable {
  private static let sampleMask = 15

  private let measuresAll: Bool
  private let succeeded: HistogramCell
  private let failed: HistogramCell

  init(_ registry: MetricsRegistry, measuresAll: Bool) {
    self.measuresAll = measuresAll
    let name = MetricCatalog.rangeDuration.name
    succeeded = registry.histogram(name, [MetricLabel("success", "true")])
    failed = registry.histogram(name, [MetricLabel("success", "false")])
  }

  /// Runs `range`, which reads from the store, and measures it if its turn has come. Thread-safe.
  @inline(__always)
  func measure<Answer>(
    _ store: Store,
    _ range: () throws(StoreError) -> Answer
  ) throws(StoreError) -> Answer {
    guard measuresAll || store.statistics.ranges & Self.sampleMask == 0 else { return try range() }
    let start = MonotonicTime.now
    let answer: Answer
    do throws(StoreError) {
      answer = try range()
    } catch {
      failed.recordNanoseconds(Int64(clamping: MonotonicTime.now.nanoseconds(since: start)))
      throw error
    }
    succeeded.recordNanoseconds(Int64(clamping: MonotonicTime.now.nanoseconds(since: start)))
    return answer
  }
}
