import MartletClient
import MartletFlags
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletRPC

/// `slow`, and `top --by`.
enum LoadCommands {
  static let slow = Command(
    path: ["slow"],
    usage: "[options]",
    summary: "List recent slow requests with their clients and where the time went",
    flags: [Flag("limit", .integer, "20", "Maximum number of requests, newest first")],
    formats: .lists,
    run: runSlow
  )

  /// The flags of `top` that need `--by`.
  static let rankingFlags = [
    Flag("depth", .integer, "2", "Number of key components in a prefix, from 1 to 4"),
    Flag("limit", .integer, "20", "Maximum number of rows with --by"),
    Flag(
      "sort",
      .string,
      "load",
      "Sort by requests, bytes-in, bytes-out, time, watchers, events, or their combined load"
    ),
  ]

  /// The most rows that a member returns.
  private static let rowsMax: Int64 = 1000

  static func runTop(_ invocation: Invocation, interval: Duration) async throws {
    let flags = invocation.flags
    let dimension: TopReport.Dimension = try choice("by", invocation)
    let order: TopReport.Order = try choice("sort", invocation)
    let limit = try limit(invocation)
    let depth = flags.integer("depth")
    try checkRankingFlags(invocation, by: dimension)
    let rounds = flags.integer("count")
    try await invocation.withConnection { connection in
      let endpoints = connection.client.endpoints
      for round in 1...(rounds > 0 ? rounds : .max) {
        if round > 1 { try await Task.sleep(for: interval) }
        do throws(ClientError) {
          let report = try await skippingEtcd(among: endpoints, connection) {
            () async throws(ClientError) in
            try await TopReport(by: dimension, order: order, limit: limit, depth: depth, connection)
          }
          show(report, invocation)
        } catch {
          // A view that is running outlasts a member's restart.
          guard round > 1, round != rounds, error.mayBeLackOfQuorum else { throw failure(error) }
          Streams.warn("Warning: \(error.detail ?? error.goText)")
        }
      }
    }
  }

  private static func checkRankingFlags(
    _ invocation: Invocation,
    by dimension: TopReport.Dimension
  ) throws {
    let flags = invocation.flags
    let rules: [(holds: Bool, message: String)] = [
      (dimension == .prefix || !flags.isSet("depth"), "--depth requires --by prefix"),
      (
        TopReport.prefixDepths.contains(flags.integer("depth")),
        "--depth must be between 1 and \(TopReport.prefixDepths.upperBound)"
      ),
      (flags.integer("count") >= 0, "--count must not be negative"),
      (flags.duration("interval") > .zero, "--interval must be positive"),
      (flags.bool("cluster"), "--by always covers all members; omit --cluster=false"),
    ]
    if let broken = rules.first(where: { !$0.holds }) { throw Failure.badArguments(broken.message) }
  }

  /// Repeats `read` without each endpoint that lacks the Load service, as etcd and its proxy do. After a failure,
  /// the client uses all `endpoints` again.
  private static func skippingEtcd<Value>(
    among endpoints: [String],
    _ connection: Connection,
    _ read: () async throws(ClientError) -> Value
  ) async throws(ClientError) -> Value {
    let client = connection.client
    while true {
      do throws(ClientError) {
        return try await read()
      } catch {
        let others = client.endpoints.filter { $0 != error.endpoint }
        guard error.grpcStatus == Int(RPCCode.unimplemented.rawValue),
          !others.isEmpty, others.count < client.endpoints.count
        else {
          if client.endpoints != endpoints { try client.setEndpoints(endpoints) }
          throw error
        }
        try client.setEndpoints(others)
      }
    }
  }

  private static func show(_ report: TopReport, _ invocation: Invocation) {
    guard invocation.format != .json else { return printJSON(report.json) }
    let table = LoadText(printer: invocation.printer).table(report)
    if invocation.format == .fields { return TopCommand.printFields(table) }
    let isLive = invocation.flags.integer("count") != 1
    let warnings = warnings(report.response.missing)
    let lines: [String] =
      if invocation.format == .table {
        [table.text()]
      } else if isLive, let screen = Screen.current {
        LoadText.columns(table, sortedBy: report.order, on: screen, above: warnings)
      } else {
        LoadText.columns(table)
      }
    if isLive { TopCommand.clearScreen() }
    Streams.print(lines.joined(separator: "\n"))
    for warning in warnings { Streams.warn(warning) }
  }

  private static func runSlow(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("slow command accepts no arguments")
    }
    let request = Martletpb.SlowRequest(limit: try limit(invocation))
    let response: Martletpb.SlowResponse = try await invocation.withConnection { connection in
      do throws(ClientError) {
        return try await skippingEtcd(among: connection.client.endpoints, connection) {
          () async throws(ClientError) -> Martletpb.SlowResponse in
          try await connection.call("Load/Slow", request, isRead: true)
        }
      } catch {
        throw failure(error)
      }
    }
    guard invocation.format != .json else { return printJSON(response.json) }
    let threshold = LoadText.duration(microseconds: response.thresholdNanoseconds / 1000)
    let lines = response.calls.flatMap(LoadText(printer: invocation.printer).lines)
    Streams.print(
      lines.isEmpty ? "No request took \(threshold) or longer." : lines.joined(separator: "\n")
    )
    for warning in warnings(response.missing) { Streams.warn(warning) }
  }

  private static func printJSON(_ value: JSONValue) {
    Printer(format: .json, isText: true).json(value)
  }

  private static func warnings(_ missing: [Martletpb.MissingMember]) -> [String] {
    missing.map { "Warning: \($0.warning)" }
  }

  private static func failure(_ error: ClientError) -> Failure {
    if error.code == .userNameEmpty || error.code == .userNotFound {
      return Failure(error).adding("load reports require a user with the root role")
    }
    guard let advice = error.loadReportAdvice else { return Failure(error) }
    return error.code == .permissionDenied ? Failure(error).adding(advice) : Failure(.error, advice)
  }

  private static func limit(_ invocation: Invocation) throws -> Int64 {
    let limit = invocation.flags.integer("limit")
    guard limit > 0 else { throw Failure.badArguments("--limit must be positive") }
    guard limit <= rowsMax else { throw Failure.badArguments("--limit must be at most \(rowsMax)") }
    return limit
  }

  private static func choice<Choice: RawRepresentable<String> & CaseIterable>(
    _ flag: String,
    _ invocation: Invocation
  ) throws -> Choice {
    if let choice = Choice(rawValue: invocation.flags[flag]) { return choice }
    let names = Choice.allCases.map(\.rawValue).joined(separator: ", ")
    throw Failure.badArguments("--\(flag) must be one of \(names)")
  }
}
