import MartletClient
import MartletFlags
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletProto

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
      "requests",
      "Sort by requests, bytes-in, bytes-out, time, watchers or events"
    ),
  ]

  static func runTop(_ invocation: Invocation, interval: Duration) async throws {
    let flags = invocation.flags
    let dimension: TopReport.Dimension = try choice("by", invocation)
    let order: TopReport.Order = try choice("sort", invocation)
    let (limit, depth) = (try limit(invocation), flags.integer("depth"))
    guard dimension == .prefix || !flags.isSet("depth") else {
      throw Failure.badArguments("--depth requires --by prefix")
    }
    guard TopReport.prefixDepths.contains(depth) else {
      throw Failure.badArguments(
        "--depth must be between 1 and \(TopReport.prefixDepths.upperBound)"
      )
    }
    let rounds = flags.integer("count")
    try await invocation.withConnection { connection in
      for round in 1...(rounds > 0 ? rounds : .max) {
        if round > 1 { try await Task.sleep(for: interval) }
        do throws(ClientError) {
          show(
            try await TopReport(
              by: dimension,
              order: order,
              limit: limit,
              depth: depth,
              connection
            ),
            invocation
          )
        } catch {
          // A view that is running outlasts a member's restart.
          guard round > 1, round != rounds, error.mayBeLackOfQuorum else { throw failure(error) }
          Streams.warn("Warning: \(error.detail ?? error.goText)")
        }
      }
    }
  }

  private static func show(_ report: TopReport, _ invocation: Invocation) {
    guard invocation.format != .json else { return printJSON(report.json) }
    let table = LoadText(printer: invocation.printer).table(report)
    if invocation.format == .fields { return TopCommand.printFields(table) }
    if invocation.flags.integer("count") != 1 { TopCommand.clearScreen() }
    let lines = invocation.format == .table ? [table.text()] : LoadText.columns(table)
    Streams.print(lines.joined(separator: "\n"))
    warn(report.response.missing)
  }

  private static func runSlow(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("slow command accepts no arguments")
    }
    let request = Martletpb.SlowRequest(limit: try limit(invocation))
    let response: Martletpb.SlowResponse = try await invocation.withConnection { connection in
      do throws(ClientError) {
        return try await connection.call("Load/Slow", request, isRead: true)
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
    warn(response.missing)
  }

  private static func printJSON(_ value: JSONValue) {
    Printer(format: .json, isText: true).json(value)
  }

  private static func warn(_ missing: [Martletpb.MissingMember]) {
    for member in missing { Streams.warn("Warning: \(member.warning)") }
  }

  private static func failure(_ error: ClientError) -> Failure {
    guard let advice = error.loadReportAdvice else { return Failure(error) }
    return error.code == .permissionDenied ? Failure(error).adding(advice) : Failure(.error, advice)
  }

  private static func limit(_ invocation: Invocation) throws -> Int64 {
    let limit = invocation.flags.integer("limit")
    guard limit > 0 else { throw Failure.badArguments("--limit must be positive") }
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
