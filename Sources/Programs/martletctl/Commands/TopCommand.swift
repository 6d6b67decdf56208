import MartletClient
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTerminal

/// `top`: shows regularly what the members do.
enum TopCommand {
  static let all = [
    Command(
      path: ["top"],
      usage: "[options]",
      summary: "Monitor the roles, write rates and database sizes of members",
      flags: [
        Flag("cluster", .bool, "true", "Show all members of the cluster, not only --endpoints"),
        Flag("count", .integer, "0", "Exit after this number of updates; 0 is unlimited"),
        Flag("interval", .duration, "1s", "Time between updates"),
      ],
      formats: .withoutProtobuf,
      run: run
    )
  ]

  /// The status of a member at one moment.
  struct Sample: Sendable {
    var status: Etcdserverpb.StatusResponse
    var time: ContinuousClock.Instant
  }

  private static let intervalMin = Duration.milliseconds(100)

  private static func run(_ invocation: Invocation) async throws {
    let endpoints = try await invocation.selectedEndpoints()
    let connection = try await invocation.connect(to: endpoints)
    let interval = max(invocation.flags.duration("interval"), intervalMin)
    let rounds = invocation.flags.integer("count")
    var before: [String: Sample] = [:]
    var round: Int64 = 0
    while true {
      let now = try await sample(endpoints, connection)
      if round > 0 { show(endpoints, before, now, invocation) }
      before = now.compactMapValues { try? $0.get() }
      if rounds > 0, round >= rounds { break }
      round += 1
      try await Task.sleep(for: interval)
    }
    await connection.client.close()
  }

  private static func sample(
    _ endpoints: [String],
    _ connection: Connection
  ) async throws -> [String: Result<Sample, ClientError>] {
    let results = try await Concurrency.map(endpoints, atOnce: .max) {
      endpoint -> Result<Sample, ClientError> in
      do throws(ClientError) {
        let status = try await connection.call(API.status, at: endpoint)
        return .success(Sample(status: status, time: ContinuousClock().now))
      } catch {
        return .failure(error)
      }
    }
    return Dictionary(zip(endpoints, results)) { $1 }
  }

  static let headings = [
    "ENDPOINT", "ROLE", "TERM", "REVISION", "WRITES/S", "APPLIED/S", "BEHIND", "DB SIZE", "IN USE",
    "ERRORS",
  ]

  private static func show(
    _ endpoints: [String],
    _ before: [String: Sample],
    _ now: [String: Result<Sample, ClientError>],
    _ invocation: Invocation
  ) {
    let newest = now.values.compactMap { try? $0.get().status.raftIndex }.max() ?? 0
    let rows = endpoints.map { endpoint -> [String] in
      switch now[endpoint] {
      case .success(let sample): row(endpoint, before[endpoint], sample, newest: newest)
      case .failure(let error): [endpoint] + Array(repeating: "", count: 8) + [error.message]
      case nil: [endpoint] + Array(repeating: "", count: 9)
      }
    }
    switch invocation.format {
    case .json:
      invocation.printer.json(
        .array(
          rows.map { row in
            .object(zip(headings, row).map { (name: $0.0, value: JSONValue.string($0.1)) })
          }
        )
      )
    case .fields:
      FieldsText.print { text in
        for row in rows {
          for (name, value) in zip(headings, row) { text.add(name, quoted: value) }
          text.blank()
        }
      }
    case .simple, .table, .protobuf:
      if Streams.usesColour { Streams.print("\u{1b}[H\u{1b}[2J", terminator: "") }
      Streams.print(TextTable(headings: headings, rows: rows).text())
    }
  }

  /// The row of a member in the table. Rates are calculated from the difference to `before`.
  static func row(
    _ endpoint: String,
    _ before: Sample?,
    _ now: Sample,
    newest: UInt64
  ) -> [String] {
    let status = now.status
    func rate(_ value: (Etcdserverpb.StatusResponse) -> Int64) -> String {
      guard let before else { return "" }
      let elapsed = before.time.duration(to: now.time) / .seconds(1)
      guard elapsed > 0 else { return "" }
      let change = Double(value(status) - value(before.status)) / elapsed
      return "\(Int64(max(0, change).rounded()))"
    }
    let isLeader = status.leader != 0 && status.leader == status.header?.memberID
    let behind = newest - min(newest, status.raftAppliedIndex)
    return [
      endpoint, status.isLearner ? "learner" : isLeader ? "leader" : "follower",
      "\(status.raftTerm)", "\(status.header?.revision ?? 0)",
      rate { $0.header?.revision ?? 0 },
      rate { Int64(clamping: $0.raftAppliedIndex) }, "\(behind)",
      ByteCount.text(max(0, status.dbSize)), ByteCount.text(max(0, status.dbSizeInUse)),
      status.errors.joined(separator: ", "),
    ]
  }
}
