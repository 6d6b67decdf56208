import MartletBase
import MartletClient
import MartletConsole
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTerminal

/// `top`: monitors the members. `LoadCommands` has its form with `--by`.
enum TopCommand {
  static let all = [
    Command(
      path: ["top"],
      usage: "[options]",
      summary: "Monitor the members, or the clients, users, prefixes or methods that cause load",
      flags: [
        Flag("by", .string, "", "Rank the load by client, connection, user, prefix or method"),
        Flag("cluster", .bool, "true", "Show all members of the cluster, not only --endpoints"),
        Flag("count", .integer, "0", "Exit after this number of updates; 0 is unlimited"),
        Flag("interval", .duration, "1s", "Time between updates"),
      ] + LoadCommands.rankingFlags,
      formats: .withoutProtobuf,
      run: run
    ),
    LoadCommands.slow,
  ]

  /// The status of a member at one moment.
  struct Sample: Sendable {
    var status: Etcdserverpb.StatusResponse
    var time: ContinuousClock.Instant
    /// The number of reads so far, which the status lacks. Nil when the endpoint does not serve /metrics.
    var reads: Double?
  }

  /// Replaces the default of `--command-timeout`, because a member that hangs delays every update by this much.
  /// It exceeds the default of `--dial-timeout`, whose error says more.
  private static let statusTimeout = Duration.milliseconds(2500)
  private static let intervalMin = Duration.milliseconds(100)
  private static let metricsTimeout = Duration.seconds(2)

  private static func run(_ invocation: Invocation) async throws {
    let interval = max(invocation.flags.duration("interval"), intervalMin)
    if invocation.flags.isSet("by") {
      return try await LoadCommands.runTop(invocation, interval: interval)
    }
    if let flag = LoadCommands.rankingFlags.first(where: { invocation.flags.isSet($0.name) }) {
      throw Failure.badArguments("--\(flag.name) requires --by")
    }
    let endpoints = try await invocation.selectedEndpoints()
    let connection = Connection(
      client: try await invocation.connect(to: endpoints).client,
      timeout: invocation.flags.isSet("command-timeout") ? invocation.timeout : statusTimeout
    )
    let pages = MemberPages(as: connection.client)
    let rounds = invocation.flags.integer("count")
    var before: [String: Sample] = [:]
    var round: Int64 = 0
    while true {
      let now = await sample(endpoints, connection, pages)
      if round > 0 { show(endpoints, before, now, invocation) }
      before = now.compactMapValues { try? $0.get() }
      if rounds > 0, round >= rounds { break }
      round += 1
      // The wait for a member that hangs is part of the interval.
      let sampled = before.values.map(\.time).max() ?? .now
      try await Task.sleep(until: sampled + interval, clock: .continuous)
    }
    await connection.client.close()
  }

  private static func sample(
    _ endpoints: [String],
    _ connection: Connection,
    _ pages: MemberPages
  ) async -> [String: Result<Sample, ClientError>] {
    let results = await Concurrency.map(endpoints, atOnce: .max) {
      endpoint -> Result<Sample, ClientError> in
      do throws(ClientError) {
        let status = try await connection.call(API.status, at: endpoint)
        let time = ContinuousClock().now
        let page = try? await pages.read("/metrics", of: endpoint, timeout: metricsTimeout)
        return .success(
          Sample(status: status, time: time, reads: page.map { ScrapedMetrics($0).reads })
        )
      } catch {
        return .failure(error)
      }
    }
    return Dictionary(zip(endpoints, results)) { $1 }
  }

  static let headings = [
    "ENDPOINT", "ROLE", "TERM", "REVISION", "READS/S", "WRITES/S", "APPLIED/S", "BEHIND", "DB SIZE",
    "IN USE",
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
      case .failure(let error): [endpoint] + Array(repeating: "", count: 9) + [error.message]
      case nil: [endpoint] + Array(repeating: "", count: 10)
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
      printFields(TextTable(headings: headings, rows: rows))
    case .simple, .table, .protobuf:
      clearScreen()
      Streams.print(TextTable(headings: headings, rows: rows).text())
    }
  }

  static func printFields(_ table: TextTable) {
    FieldsText.print { text in
      for row in table.rows {
        for (name, value) in zip(table.headings, row) { text.add(name, quoted: value) }
        text.blank()
      }
    }
  }

  static func clearScreen() {
    if Streams.usesColour { Streams.printStyled("\u{1b}[H\u{1b}[2J", terminator: "") }
  }

  /// The row of a member in the table. Rates are calculated from the difference to `before`.
  static func row(
    _ endpoint: String,
    _ before: Sample?,
    _ now: Sample,
    newest: UInt64
  ) -> [String] {
    let status = now.status
    func rate(_ value: (Sample) -> Double?) -> String {
      guard let before, let old = value(before), let new = value(now) else { return "" }
      let elapsed = before.time.duration(to: now.time) / .seconds(1)
      guard elapsed > 0 else { return "" }
      return Int64(exactly: max(0, (new - old) / elapsed).rounded()).map { "\($0)" } ?? ""
    }
    let isLeader = status.leader != 0 && status.leader == status.header?.memberID
    let behind = newest - min(newest, status.raftAppliedIndex)
    return [
      endpoint, status.isLearner ? "learner" : isLeader ? "leader" : "follower",
      "\(status.raftTerm)", "\(status.header?.revision ?? 0)",
      rate { $0.reads }, rate { Double($0.status.header?.revision ?? 0) },
      rate { Double($0.status.raftAppliedIndex) }, "\(behind)",
      ByteCount.text(max(0, status.dbSize)), ByteCount.text(max(0, status.dbSizeInUse)),
      status.errors.joined(separator: ", "),
    ]
  }
}
