import MartletBase
import MartletProto

/// One value of the limit of a prefix, and its use.
struct LimitStatus: Equatable, Sendable {
  /// Such as `prefix:/jobs/`.
  var name: String
  /// The raw value of a `LimitResource`.
  var resource: String
  var used = 0.0
  var max = 0.0
}

extension LimitStatus {
  /// Empty for the limit of a user or a role, whose use falls again without an operator.
  static func ofPrefix(_ use: Martletpb.LimitUse) -> [LimitStatus] {
    guard let limit = use.limit, limit.subject == .prefix else { return [] }
    return limit.subject.resources.filter { limit[$0] > 0 }.map {
      LimitStatus(
        name: "prefix:" + String(decoding: limit.name, as: UTF8.self),
        resource: $0.rawValue,
        used: Double(use[$0]),
        max: Double(limit[$0])
      )
    }
  }

  /// A full prefix is the concern of its team, and leaves the cluster healthy for the others, unless it matches all keys.
  fileprivate var severity: Problem.Severity { name == "prefix:" ? .warning : .note }

  /// The command that sets the limit of a prefix to twice its value, or twice its use if that is higher.
  fileprivate var raiseCommand: String {
    let prefix = String(name.unicodeScalars.dropFirst("prefix:".count))
    let isValidUTF8: Bool = !prefix.unicodeScalars.contains("\u{fffd}")
    let argument = isValidUTF8 ? ShellText.value(prefix, or: "PREFIX") : "PREFIX"
    let value = Int64(exactly: (2 * Swift.max(used, max)).rounded(.up)).map { "\($0)" } ?? "NUMBER"
    return "martletctl limit set --prefix=\(argument) --\(resource)=\(value)"
  }
}

// Problems of limits and of the audit log.
extension ClusterView {
  /// The share of a limit at which its use is reported. It equals the threshold of the alert rule.
  private static let limitShareMax = 0.9
  private static let namedLimitsMax = 5

  var limitProblems: [Problem] {
    let tight = limits.filter { $0.used >= $0.max * Self.limitShareMax }.sorted {
      ($0.severity == .warning ? 1 : 0, $0.used / $0.max) > (
        $1.severity == .warning ? 1 : 0, $1.used / $1.max
      )
    }
    let list = Remedy(
      "Writes that would exceed it are rejected. See all limits:",
      "martletctl limit list"
    )
    var problems = tight.prefix(Self.namedLimitsMax).map { limit in
      let percent = Int(exactly: (limit.used * 100 / limit.max).rounded(.down)) ?? 100
      let name = Wording.printable(limit.name)
      let resource = limit.resource
      let steps: [Remedy] = [
        list, .init("Delete keys with the prefix, or raise the limit:", limit.raiseCommand),
      ]
      return Problem(
        .limitNearlyReached,
        limit.severity,
        "\(name) uses \(percent) % of its limit of \(resource)",
        steps
      )
    }
    if tight.count > problems.count {
      let further = Wording.count(tight.count - problems.count, "more limit")
      let verb = tight.count - problems.count == 1 ? "is" : "are"
      problems.append(
        Problem(.limitNearlyReached, .note, "\(further) \(verb) nearly reached", [list])
      )
    }
    return problems
  }

  var auditProblems: [Problem] {
    members.compactMap { member in
      guard let report = member.report else { return nil }
      let lost = Wording.count(report.auditLostLines, "line")
      if !report.auditFailure.isEmpty {
        let step = "Free space for the file of --audit-log, or repair it. Logging then resumes."
        return Problem(
          .auditFailing,
          .warning,
          "\(member.label) cannot write its audit log, and has lost \(lost)",
          cause: report.auditFailure,
          [.init(step)]
        )
      }
      guard report.auditLostLines > 0 else { return nil }
      let summary = "the audit log of \(member.label) has lost \(lost) since the member started"
      return Problem(
        .auditLinesLost,
        .note,
        summary,
        [.init("Check the space and the speed of its disk.")]
      )
    }
  }
}
