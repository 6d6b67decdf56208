import MartletPrometheus
import MartletServices
import MartletTelemetry
import MartletV2Keys

/// The text of /metrics: the metrics of the member and of the process, and those of other libraries
/// in the process when `MetricsBackend` has bootstrapped swift-metrics.
struct MetricsPage: Sendable {
  let recorded: MemberMetrics
  let collector: MemberCollector
  let v2Counters: @Sendable () -> V2Counters

  func text(forClients: Bool) async -> String {
    // The member's metrics come first, so that they take precedence over others of the same name.
    var families = recorded.registry.gather()
    families += await collector.families(forClients: forClients)
    families += collector.member.standby?.metricFamilies ?? []
    families += v2Counters().metricFamilies
    families += ProcessMetrics.families()
    if MetricsBackend.isBootstrapped { families += MetricsBackend.registry.gather() }
    return Exposition.text(families)
  }
}
