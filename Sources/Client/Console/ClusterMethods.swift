import MartletClient
import MartletHealth
import MartletJSON

/// The page's calls about members and alarms.
enum ClusterMethods {
  static func all(_ store: ConsoleStore) -> [String: ConsoleMethod] {
    [
      "cluster": .call { (_: NoFields) in
        let (report, history) = await store.cluster.report()
        return json(report, history)
      },
      "status": .call { (_: NoFields) in await store.survey.assess().json },
      "disarm": .call(changes: true) { (request: AlarmRequest) in
        let alarms = try await store.client.maintenance.alarms()
        for alarm in alarms where alarm.member.description == request.member {
          if name(of: alarm.kind) == request.kind {
            try await store.client.maintenance.disarm(alarm)
          }
        }
        store.cluster.forget()
        return .object([])
      },
    ]
  }

  private struct AlarmRequest: Decodable {
    var member: String
    var kind: String
  }

  private static func name(of kind: Maintenance.Alarm.Kind) -> String {
    switch kind {
    case .noSpace: "NOSPACE"
    case .corrupt: "CORRUPT"
    case .other(let number): "\(number)"
    }
  }

  private static func json(
    _ report: ClusterMonitor.Report,
    _ history: [(time: ContinuousClock.Instant, rates: [MemberID: ClusterMonitor.Rates])]
  ) -> JSONValue {
    let newest = report.readings.values.map(\.status.raftAppliedIndex).max() ?? 0
    // Without the list, those that answer are known all the same.
    let unlisted = report.members.isEmpty ? report.readings.keys.sorted() : []
    let members =
      report.members.map { member(of: $0.id, $0, report.readings[$0.id], newest) }
      + unlisted.map { member(of: $0, nil, report.readings[$0], newest) }
    let alarms = report.alarms.map { alarm -> JSONValue in
      .object([
        ("member", .string(alarm.member.description)), ("kind", .string(name(of: alarm.kind))),
      ])
    }
    return .object([
      ("members", .array(members)), ("alarms", .array(alarms)),
      ("failure", report.failure?.json ?? .null), ("history", .array(history.map(json))),
    ])
  }

  private static func member(
    of id: MemberID,
    _ member: Cluster.Member?,
    _ reading: ClusterMonitor.Reading?,
    _ newest: UInt64
  ) -> JSONValue {
    var fields: [(name: String, value: JSONValue)] = [
      ("id", .string(id.description)), ("name", .string(member?.name ?? "")),
      ("addresses", .array((member?.clientURLs ?? []).map { .string($0) })),
      ("isLearner", .bool(member?.isLearner ?? false)), ("isAnswering", .bool(reading != nil)),
    ]
    guard let reading else { return .object(fields) }
    let status = reading.status
    let quota = max(status.quotaBytes ?? 0, Int64(reading.metrics?.databaseBytesMax ?? 0))
    fields += [
      ("endpoint", .string(reading.endpoint)), ("version", .string(status.version)),
      ("isLeader", .bool(status.leaderID == id)), ("hasLeader", .bool(status.leaderID != nil)),
      ("term", .integer(status.raftTerm)), ("revision", .integer(status.header.revision)),
      ("behind", .integer(newest - min(newest, status.raftAppliedIndex))),
      ("databaseBytes", .integer(status.databaseBytes)),
      ("databaseBytesInUse", .integer(status.databaseBytesInUse)),
      ("databaseBytesMax", .integer(quota)),
      ("residentBytes", .integer(Int64(reading.metrics?.residentBytes ?? 0))),
      ("milliseconds", number(reading.answerTime / .milliseconds(1))),
      ("hasMetrics", .bool(reading.metrics != nil)),
      ("errors", .array(status.errors.map { .string($0) })),
    ]
    return .object(fields)
  }

  private static func json(
    _ sample: (time: ContinuousClock.Instant, rates: [MemberID: ClusterMonitor.Rates])
  ) -> JSONValue {
    let age = sample.time.duration(to: ContinuousClock().now) / .seconds(1)
    let rates = sample.rates.sorted { $0.key < $1.key }.map { id, rates in
      (
        name: id.description,
        value: JSONValue.array([
          number(rates.writes), number(rates.reads), number(rates.syncMilliseconds),
        ])
      )
    }
    return .object([("age", number(age)), ("rates", .object(rates))])
  }

  /// With two digits behind the point.
  private static func number(_ value: Double?) -> JSONValue {
    guard let value, value.isFinite else { return .null }
    return .number("\((value * 100).rounded() / 100)")
  }
}
