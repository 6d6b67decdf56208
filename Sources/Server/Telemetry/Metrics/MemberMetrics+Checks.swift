import MartletBase
import MartletConfiguration
package import MartletMVCC
import MartletPrometheus
import MartletThreads

extension MemberMetrics {
  /// Sets the metric of each feature gate to 1 if it is on, else to 0. Called once.
  static func show(featureGates gates: [String], _ make: InstrumentMaker) {
    let name = make.define(
      "etcd_server_feature_enabled",
      .gauge,
      "Whether the feature gate is enabled (1 or 0)."
    )
    for gate in FeatureGates.stages {
      let labels = [MetricLabel("name", gate.name), MetricLabel("stage", gate.stage)]
      make.registry.gauge(name, labels).set(Int64(FeatureGates.isOn(gate.name, in: gates) ? 1 : 0))
    }
  }

  /// Records the outcome of a health check. `type` is `livez` or `readyz`.
  package func note(check: String, type: String, isPassed: Bool) {
    let labels = [MetricLabel("name", check), MetricLabel("type", type)]
    registry.gauge(checkResults, labels).set(Int64(isPassed ? 1 : 0))
    let status = MetricLabel("status", isPassed ? "success" : "error")
    registry.counter(checks, labels + [status]).increment(by: 1)
  }
}

/// Measures how long ranges take: of one in 16, unless all are to be measured, because reading the clock
/// costs a notable part of a short range's time.
package struct RangeTimes: Sendable {
  private static let sampleMask = 15

  private let measuresAll: Bool
  private let succeeded: HistogramCell
  private let failed: HistogramCell

  init(_ make: InstrumentMaker, measuresAll: Bool) {
    self.measuresAll = measuresAll
    let name = make.histogram(
      "etcd_server_range_duration_seconds",
      "Time to read a range from the store; sampled 1 in 16 unless --metrics=extensive.",
      buckets: .doubling(from: 0.0001, count: 20)
    )
    succeeded = make.registry.histogram(name, [MetricLabel("success", "true")])
    failed = make.registry.histogram(name, [MetricLabel("success", "false")])
  }

  /// Runs `range`, which reads from the store, and measures it if its turn has come. Thread-safe.
  @inline(__always)
  package func measure<Answer>(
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
