import MartletMVCC
import MartletPrometheus
import MartletProto
import MartletServices

extension MemberCollector {
  /// Has samples only for the values that are limited.
  var limitFamilies: [MetricFamily] {
    let usage = loops.limiter.usage(in: member.store)
    func samples(_ value: KeyPath<Limiter.Usage.Resource, Int64>) -> [MetricSample] {
      usage.flatMap { usage in
        let label = usage.use.limit?.label ?? ""
        return usage.resources.filter { $0.max > 0 }.flatMap {
          $0[keyPath: value].labeled(["limit": label, "resource": $0.name])
        }
      }
    }
    return [
      .gauge("martlet_limit_used", samples(\.used))
        .help("Use of each limit: bytes or keys of a prefix, or a user's rate or watches here."),
      .gauge("martlet_limit_max", samples(\.max))
        .help("Value of each limit."),
      .counter("martlet_limit_rejections_total", samples(\.rejections))
        .help("Number of requests to this member that a limit has rejected."),
    ]
  }
}
