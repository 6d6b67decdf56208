import MartletBase
import MartletClient
import MartletProto
import MartletTerminal

// The assessment for a terminal.
extension Assessment {
  private static let lineWidth = 100

  /// The verdict, the members, further facts, and the problems with their remedies.
  package func text(usesColour: Bool = false) -> String {
    let style = Style(isEnabled: usesColour)
    var blocks = [[style.paint(verdict, health.style)]]
    if let cluster { blocks += [Self.memberTable(cluster), Self.aligned(facts(cluster))] }
    blocks += problems.map { Self.lines(of: $0, style) }
    return blocks.map { $0.joined(separator: "\n") }.joined(separator: "\n\n")
  }

  private static func memberTable(_ cluster: ClusterView) -> [String] {
    let rows = cluster.members.map { member in
      let priority = member.report?.leaderPriority ?? 0
      return [
        member.label, member.hexID,
        cluster.roleText(of: member) + (priority == 0 ? "" : ", priority \(priority)"),
        member.stateText, member.report.map { "\($0.appliedIndex)" } ?? "-",
        Wording.printable(member.peerURLs.joined(separator: ",")),
      ]
    }
    return aligned([["MEMBER", "ID", "ROLE", "STATE", "APPLIED", "PEER URL"]] + rows)
  }

  /// Rows of a heading and a line of text.
  private func facts(_ cluster: ClusterView) -> [[String]] {
    let alarms = [Etcdserverpb.AlarmType.nospace, .corrupt].compactMap { type in
      cluster.names(with: type).map { "\(type) for \($0)" }
    }
    let sections: [(heading: String, lines: [String])] = [
      ("Alarms", alarms.isEmpty ? ["none"] : alarms), ("Space", Self.space(cluster)),
      ("Memory", Self.memory(cluster)),
      (
        "Last minute",
        cluster.members.compactMap { member in member.timingText.map { "\(member.label): \($0)" } }
      ),
      ("In progress", Self.operations(cluster)), ("Backup", cluster.backupLines),
      ("Standby of", cluster.standbyLines),
      ("Certificates", certificates(cluster)), ("Versions", Self.versions(cluster)),
    ]
    return sections.flatMap { heading, lines in
      lines.enumerated().map { [$0 == 0 ? heading : "", $1] }
    }
  }

  private static func space(_ cluster: ClusterView) -> [String] {
    cluster.members.compactMap { member in
      guard let report = member.report else { return nil }
      var text = "\(member.label): \(ByteCount.text(report.dbBytesInUse))"
      if let percent = member.quotaPercent {
        text += " of \(ByteCount.text(report.quotaBytes)) (\(percent) %)"
      }
      if report.diskFreeBytes >= 0 {
        text += ", \(ByteCount.text(report.diskFreeBytes)) free on disk"
      }
      return text
    }
  }

  private static func memory(_ cluster: ClusterView) -> [String] {
    cluster.members.compactMap { member in
      guard let memory = member.report?.memory, memory.anonymousBytes > 0, memory.limitBytes > 0
      else { return nil }
      return
        "\(member.label): \(ByteCount.text(memory.anonymousBytes)) of \(ByteCount.text(memory.limitBytes))"
    }
  }

  private static func operations(_ cluster: ClusterView) -> [String] {
    cluster.members.flatMap { member in
      (member.report?.operations ?? []).map {
        "\(member.label): \(Wording.printable($0.kind)), \($0.percent) % after \(Wording.duration(seconds: $0.seconds))"
      }
    }
  }

  /// The certificate of each member that expires first.
  private func certificates(_ cluster: ClusterView) -> [String] {
    var lines = cluster.members.compactMap { member -> String? in
      guard let first = member.report?.certificates.min(by: { $0.expires < $1.expires }) else {
        return nil
      }
      let expiry = Wording.expiry(first.expires, now: now)
      return "\(member.label): \(Wording.printable(first.use)) \(expiry)"
        + (first.renewsItself ? ", renewed automatically" : "")
    }
    if lines.isEmpty {
      lines = [cluster.server == .martlet ? "none" : "not reported by this server"]
    }
    guard let certificate else { return lines }
    return lines + ["this client: \(Wording.expiry(certificate.record.expires, now: now))"]
  }

  private static func versions(_ cluster: ClusterView) -> [String] {
    let groups = Dictionary(grouping: cluster.members.filter { !$0.version.isEmpty }, by: \.version)
    let lines = groups.sorted { $0.key < $1.key }.map { version, members in
      let isAll = members.count == cluster.members.count
      return Wording.printable(version) + (isAll ? "" : " on \(Wording.list(members.map(\.label)))")
    }
    guard cluster.featureLevel > 0 else { return lines }
    let isWaiting: Bool = cluster.members.contains {
      $0.report?.offeredLevel ?? 0 > cluster.featureLevel
    }
    let meaning: String =
      isWaiting ? " (newer features are enabled once all members run and support them)" : ""
    return lines + ["feature level \(cluster.featureLevel)\(meaning)"]
  }

  private static func lines(of problem: Problem, _ style: Style) -> [String] {
    let heading = style.paint("\(problem.severity.heading):", problem.severity.style)
    var lines = [
      "\(heading) \(ControlCharacters.escaped(problem.summary))"
        + (problem.cause.isEmpty ? "" : " (\(problem.cause))")
    ]
    for step in problem.steps {
      lines += wrapped(step.text).enumerated().map { ($0 == 0 ? "  - " : "    ") + $1 }
      if let command = step.command { lines.append("      " + style.paint(command, .bold)) }
    }
    return lines + ["  Code: \(problem.code.rawValue)"]
  }

  private static func wrapped(_ text: String) -> [String] {
    var lines: [String] = []
    for word in ControlCharacters.escaped(text).split(separator: " ") {
      if let last = lines.last, last.count + word.count < lineWidth - 4 {
        lines[lines.count - 1] += " \(word)"
      } else {
        lines.append(String(word))
      }
    }
    return lines
  }

  private static func aligned(_ rows: [[String]]) -> [String] {
    Columns.lines(rows.map { $0.map { ControlCharacters.escaped($0) } })
  }
}

private struct Style {
  /// The parameters of the terminal's SGR sequence.
  enum Code: String {
    case bold = "1"
    case red = "1;31"
    case green = "1;32"
    case yellow = "1;33"
  }

  let isEnabled: Bool

  func paint(_ text: String, _ code: Code) -> String {
    let text = ControlCharacters.escaped(text)
    return isEnabled ? "\u{1b}[\(code.rawValue)m\(text)\u{1b}[0m" : text
  }
}

extension Assessment.Health {
  fileprivate var style: Style.Code {
    switch self {
    case .healthy: .green
    case .degraded: .yellow
    case .unavailable: .red
    }
  }
}

extension Problem.Severity {
  fileprivate var heading: String { rawValue.prefix(1).uppercased() + rawValue.dropFirst() }

  fileprivate var style: Style.Code {
    switch self {
    case .critical: .red
    case .warning: .yellow
    case .note: .bold
    }
  }
}

extension ClusterView {
  /// Without a quorum, or when it does not respond, a voter is neither a leader nor a follower.
  func roleText(of member: MemberHealth) -> String {
    if member.report?.standby != nil { return "standby" }
    guard member.role == .voter, hasQuorum else { return member.role.rawValue }
    if member.id == leaderID { return "leader" }
    return member.state == .up ? "follower" : member.role.rawValue
  }
}

extension MemberHealth {
  fileprivate var stateText: String {
    if state == .down, awaitsRepair { return "repairing" }
    if state == .down, let downTime { return "down for \(downTime)" }
    guard state == .up else { return state.rawValue }
    if isWorking {
      return readiness == .lagging ? "behind" : readiness == .starting ? "starting" : state.rawValue
    }
    if report?.divergence != nil { return "diverged" }
    return report?.isRepairing == true ? "repairing" : "disk failure"
  }
}
