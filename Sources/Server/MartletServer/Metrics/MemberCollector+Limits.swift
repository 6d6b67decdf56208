import MartletMVCC
import MartletPrometheus
import MartletProto
import MartletServices

extension MemberCollector {
  /// Has samples only for the values that are limited.
  var limitFamilies: [MetricFamily] {
    let usage: [Limiter.Usage] = loops.limiter.usage(at: member)
    func samples(_ value: (Limiter.Usage, LimitResource) -> Int64?) -> [MetricSample] {
      usage.flatMap { usage in
        let limit: Martletpb.Limit = usage.use.limit ?? .init()
        return LimitResource.allCases.filter { limit[$0] > 0 }.flatMap {
          (value(usage, $0) ?? 0).labeled(["limit": limit.label, "resource": $0.rawValue])
        }
      }
    }
    return [
      .gauge("martlet_limit_used", samples { $0.use[$1] })
        .help("Use of each limit. Rates and watches are those of this member."),
      .gauge("martlet_limit_max", samples { $0.use.limit?[$1] })
        .help("Value of each limit."),
      .counter("martlet_limit_rejections_total", samples { $0.rejections[$1] })
        .help("Number of requests to this member that a limit has rejected."),
    ]
  }
}
