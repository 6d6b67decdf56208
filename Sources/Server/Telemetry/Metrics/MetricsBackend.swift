import CoreMetrics
package import MartletPrometheus
import Synchronization

/// The process-wide backend of swift-metrics, for programs that have no other.
public enum MetricsBackend {
  package static let registry = MetricsRegistry()
  private static let hasBootstrapped = Atomic<Bool>(false)

  package static var isBootstrapped: Bool { hasBootstrapped.load(ordering: .acquiring) }

  /// Makes the metrics that the process's libraries record through swift-metrics appear on the /metrics page
  /// of its members. Call it once, at the start, and only in a program that does not bootstrap
  /// `MetricsSystem` itself, because a process can do that only once. Members do not need it for their own
  /// metrics.
  public static func bootstrap() {
    MetricsSystem.bootstrap(PrometheusFactory(registry))
    hasBootstrapped.store(true, ordering: .releasing)
  }
}
