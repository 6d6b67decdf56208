import MartletMVCC
import MartletPrometheus
import MartletProto
import MartletServices

extension MemberCollector {
  /// Has samples only for the values that are limited.
  func limitFamilies(hidingNames: Bool) -> [MetricFamily] {
    var values: [LimitedValue] = loops.limiter.usage(at: member).flatMap(LimitedValue.all)
    if hidingNames { values = LimitedValue.mergedWithoutNames(values) }
    func samples(_ number: (LimitedValue) -> Int64) -> [MetricSample] {
      values.flatMap { number($0).labeled(["limit": $0.label, "resource": $0.resource.rawValue]) }
    }
    return [
      .gauge("martlet_limit_used", samples { $0.used })
        .help("Use of each limit. Rates and watches are those of this member."),
      .gauge("martlet_limit_max", samples { $0.max })
        .help("Value of each limit."),
      .counter("martlet_limit_rejections_total", samples { $0.rejections })
        .help("Number of requests to this member that a limit has rejected."),
    ]
  }
}

/// One value of a limit, and its use on this member.
private struct LimitedValue {
  let subject: Martletpb.Limit.Subject
  let resource: LimitResource
  var label: String
  let used: Int64
  let max: Int64
  var rejections: Int64

  private var share: Double { Double(used) / Double(max) }

  static func all(of usage: Limiter.Usage) -> [LimitedValue] {
    let limit: Martletpb.Limit = usage.use.limit ?? .init()
    return LimitResource.allCases.filter { limit[$0] > 0 }.map {
      LimitedValue(
        subject: limit.subject,
        resource: $0,
        label: limit.label,
        used: usage.use[$0],
        max: limit[$0],
        rejections: usage.rejections[$0] ?? 0
      )
    }
  }

  /// For each subject and resource, the value that is nearest to its limit, with the rejections of all. The alerts need no more.
  static func mergedWithoutNames(_ values: [LimitedValue]) -> [LimitedValue] {
    let subjects: [Martletpb.Limit.Subject] = [.prefix, .user, .role]
    return subjects.flatMap { subject -> [LimitedValue] in
      subject.resources.compactMap { resource -> LimitedValue? in
        let group: [LimitedValue] = values.filter {
          $0.subject == subject && $0.resource == resource
        }
        guard var merged = group.max(by: { $0.share < $1.share }) else { return nil }
        merged.label = "\(subject.noun):\(MemberCollector.hiddenName)"
        merged.rejections = group.reduce(0) { $0 + $1.rejections }
        return merged
      }
    }
  }
}
