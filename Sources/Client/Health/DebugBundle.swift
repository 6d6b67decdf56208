import MartletBase
import MartletClient
import MartletFlags
import MartletJSON
package import MartletKeyTools
import MartletProto

/// The files of `martletctl debug bundle`. It makes no call that returns a value or a secret, and none that needs a quorum.
package struct DebugBundle: Sendable {
  package private(set) var files: [(name: String, content: [UInt8])] = []
  /// What could not be collected, each with the reason.
  package private(set) var missing: [String] = []
  private let hasKeyNames: Bool

  private static let loadRowsMax: Int64 = 20
  private static let slowRequestsMax: Int64 = 100

  package init(_ surveyed: Assessment, _ connection: Connection, hasKeyNames: Bool) async {
    self.hasKeyNames = hasKeyNames
    let assessment: Assessment = hasKeyNames ? surveyed : surveyed.withoutKeyNames
    add("status.txt", assessment.text())
    add("status.json", assessment.json.text())
    for result in assessment.endpoints {
      if let failure = result.failure() {
        missing.append("the report of \(result.endpoint): \(failure)")
      }
    }
    if let cluster = assessment.cluster { add("settings.txt", Self.settings(of: cluster)) }
    if let cluster = assessment.cluster { add("warnings.txt", Self.warnings(of: cluster)) }
    if assessment.cluster?.setting("audit-reads") == "" {
      missing.append("the value of audit-reads: it requires the root role")
    }
    await addMetrics(assessment, connection)
    await addLoad(assessment, connection)
    let lines: [String] = [
      "Collected at \(Timestamp.now) by martletctl \(Release.martlet)\(BuildCommit.versionSuffix)",
      "Key names: \(hasKeyNames ? "included" : "omitted, with the metrics that have them as labels")",
      "The guide troubleshooting.md describes the files. Of the members' logs, it has only the messages of recent warnings.",
    ]
    add("README.txt", (lines + missing.map { "Missing: \($0)" }).joined(separator: "\n"))
  }

  private mutating func add(_ name: String, _ text: String) {
    files.append((name, Array("\(text)\n".utf8)))
  }

  private static func settings(of cluster: ClusterView) -> String {
    var lines: [String] = cluster.settings.map { "cluster: \($0.name)=\($0.value)" }
    for member in cluster.members {
      let values: [Martletpb.EffectiveSetting] = member.report?.settings?.values ?? []
      lines += values.map { "\(member.label): \($0.name)=\($0.value) (\($0.source))" }
      for flag in member.report?.safeguards?.flags ?? [] where member.setting(flag.name) == nil {
        lines.append("\(member.label): \(flag.name)=\(flag.value) (FLAG)")
      }
    }
    return lines.map(Wording.printable).joined(separator: "\n")
  }

  private static func warnings(of cluster: ClusterView) -> String {
    let lines: [String] = cluster.members.flatMap { member in
      (member.report?.recentWarnings ?? []).map {
        let first = Timestamp(milliseconds: $0.firstTime)
        let last = Timestamp(milliseconds: $0.lastTime)
        let repeats: String = $0.count > 1 ? " (\($0.count) times since \(first))" : ""
        return Wording.printable("\(member.label): \(last) \($0.level) \($0.message)\(repeats)")
      }
    }
    return lines.joined(separator: "\n")
  }

  /// Reads the endpoints, and then the advertised URLs of the other members. A page names its member, because a gateway may
  /// lead each connection elsewhere.
  private mutating func addMetrics(_ assessment: Assessment, _ connection: Connection) async {
    let members: [MemberHealth] = assessment.cluster?.members ?? []
    let endpoints: [String] = connection.client.endpoints
    var found: Set<UInt64> = []
    var failures: [String: String] = [:]
    func read(_ urls: [String]) async {
      let pages = MemberPages(as: connection.client)
      let results = await Concurrency.map(urls, atOnce: .max) {
        url -> (page: [UInt8], failure: String) in
        do throws(ClientError) {
          return (
            try await pages.read("/metrics", of: url, timeout: connection.timeout),
            "it leads to another server"
          )
        } catch {
          return ([], error.message)
        }
      }
      for (url, (page, failure)) in zip(urls, results) {
        failures[url] = Wording.printable("\(url): \(failure)")
        guard let id = HealthMetrics(page)?.memberID, found.insert(id).inserted else { continue }
        let name: String = members.first { $0.id == id }?.name ?? "member"
        let safe: String = name.filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
        add(
          "metrics/\(safe.prefix(40))-\(String(id, radix: 16)).txt",
          Self.metrics(page, hasKeyNames: hasKeyNames)
        )
      }
    }
    await read(endpoints)
    await read(
      members.filter { !found.contains($0.id) }.flatMap(\.clientURLs).filter {
        !endpoints.contains($0)
      }
    )
    for member in members where !found.contains(member.id) {
      let causes: String = member.clientURLs.compactMap { failures[$0] }.joined(separator: "; ")
      missing.append(
        "the metrics of \(member.label): \(causes.isEmpty ? "it has not started" : causes)"
      )
    }
    if members.isEmpty, found.isEmpty {
      missing += failures.values.sorted().map { "the metrics of \($0)" }
    }
  }

  /// Asks the member that reaches the most peers.
  private mutating func addLoad(_ assessment: Assessment, _ connection: Connection) async {
    let best: EndpointResult? = assessment.endpoints.first {
      $0.view != nil && $0.view?.observerID == assessment.cluster?.observerID
    }
    // A login needs a quorum, so a report without one was obtained without a password.
    guard let best,
      let client = try? connection.client.dedicated(
        to: best.endpoint,
        logsIn: assessment.hasQuorum != false
      )
    else {
      return missing.append("settings, load and slow requests: no endpoint describes the cluster")
    }
    let own = Connection(client: client, timeout: connection.timeout)
    do {
      let request = Martletpb.SlowRequest(limit: Self.slowRequestsMax)
      var slow: Martletpb.SlowResponse = try await own.call("Load/Slow", request, isRead: true)
      for index in slow.calls.indices where !hasKeyNames {
        slow.calls[index].key = []
        slow.calls[index].rangeEnd = []
      }
      files.append(("slow.json", slow.json.encoded(asText: true)))
      missing += slow.missing.map { "load and slow requests: \($0.warning)" }
      let dimensions: [TopReport.Dimension] =
        [.client, .user, .method] + (hasKeyNames ? [.prefix] : [])
      let reports: [TopReport] = try await Concurrency.map(dimensions, atOnce: .max) {
        try await TopReport(by: $0, order: .time, limit: Self.loadRowsMax, depth: 0, own)
      }
      files += reports.map { ("load/\($0.dimension.rawValue).json", $0.json.encoded(asText: true)) }
    } catch {
      let cause: String =
        (error as? ClientError).map { $0.loadReportAdvice ?? $0.message } ?? "\(error)"
      missing.append("load and slow requests: \(Wording.printable(cause))")
    }
    await client.close()
  }
}
