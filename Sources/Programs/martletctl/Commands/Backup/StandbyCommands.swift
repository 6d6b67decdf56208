import MartletBase
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletRPC

/// `standby ...`.
enum StandbyCommands {
  static let all = [
    Command(
      path: ["standby", "status"],
      usage: "",
      summary: "Show how far a standby has followed its backup",
      formats: .basic,
      run: status
    ),
    Command(
      path: ["standby", "promote"],
      usage: "[options]",
      summary: "Make a standby a writable cluster of one member",
      flags: [
        Flag("allow-running-primary", .bool, "", "Promote even if the primary runs, as in a drill"),
        Flag("force", .bool, "", "Promote even if the rest of the backup cannot be read"),
        Flag("keep-revision", .bool, "", "Do not raise the revision, and keep the history"),
        Confirmation.flag,
      ],
      formats: .basic,
      run: promote
    ),
  ]

  /// How long the promoted member may take to restart, unless `--command-timeout` is set.
  private static let restartTimeout = Duration.seconds(300)
  /// A wait that lasts longer than this is explained.
  private static let silentWaitMax = Duration.seconds(1)

  /// Fails when the standby has a problem.
  private static func status(_ invocation: Invocation) async throws {
    let response = try await invocation.withConnection(to: endpoint(invocation)) {
      try await status($0)
    }
    let report = response.report ?? .init()
    invocation.printer.message(response) { Streams.print(summary(report)) }
    if !report.failure.isEmpty { throw Failure(.error, nil) }
  }

  private static func promote(_ invocation: Invocation) async throws {
    let endpoints = try await endpoint(invocation)
    try await invocation.withConnection(to: endpoints) { connection in
      let before = try await status(connection).report ?? .init()
      // Standard output has only the result when it is meant for a program.
      if invocation.format == .simple {
        Streams.print(summary(before))
      } else {
        Streams.warn(summary(before))
      }
      if !before.warning.isEmpty { Streams.warn("Warning: \(printable(before.warning)).") }
      if !invocation.flags.bool("yes") {
        try await Confirmation.require("Promote this standby for good?", for: "the promotion")
      }
      let interruption = TerminationSignal()
      let response = try await decide(connection, invocation, interruption)
      if let warning = response.report?.warning, !warning.isEmpty, warning != before.warning {
        Streams.warn("Warning: \(printable(warning)).")
      }
      if let failure = response.report?.failure, !failure.isEmpty {
        Streams.warn("Warning: the rest of the backup was not applied: \(printable(failure))")
      }
      do {
        try await wait(for: "the promoted member to restart", interruption) {
          try await waitUntilWritable(connection, at: endpoints[0], invocation)
        }
      } catch  where interruption.hasCome {
        throw Failure(.interrupted, "interrupted; the promotion is recorded, and continues")
      }
      invocation.printer.message(response) {
        Streams.print(
          "Promoted at \(text(response.report?.applied)). The new cluster begins at revision "
            + "\(response.revision)."
        )
      }
    }
  }

  /// The commands concern one member, so the client must not choose among several.
  private static func endpoint(_ invocation: Invocation) async throws -> [String] {
    let name = invocation.command.name
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("\(name) command accepts no arguments")
    }
    let endpoints = try await invocation.endpoints()
    guard endpoints.count == 1 else {
      throw Failure.badArguments("\(name) needs exactly one endpoint, that of the standby")
    }
    return endpoints
  }

  private static func status(
    _ connection: Connection
  ) async throws -> Martletpb.StandbyStatusResponse {
    do throws(ClientError) {
      let request = Martletpb.StandbyStatusRequest()
      return try await connection.call("Standby/StandbyStatus", request, isRead: true)
    } catch {
      guard error.isUnimplemented else { throw explained(error) }
      throw Failure(.error, "this endpoint is not a standby; connect to one, and not to a proxy")
    }
  }

  /// Runs `body` until an interruption, and says what it waits for if that takes long.
  private static func wait<Value: Sendable>(
    for subject: String,
    _ interruption: TerminationSignal,
    _ body: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    let notice = Task {
      try await Task.sleep(for: silentWaitMax)
      Streams.warn("Waiting for \(subject)...")
    }
    defer { notice.cancel() }
    return try await interruption.cancelling(body)
  }

  /// The rest of the backup may be long, so the call has a time limit only if one was given.
  private static func decide(
    _ connection: Connection,
    _ invocation: Invocation,
    _ interruption: TerminationSignal
  ) async throws -> Martletpb.PromoteResponse {
    let flags = invocation.flags
    let request = Martletpb.PromoteRequest(
      force: flags.bool("force"),
      keepRevision: flags.bool("keep-revision"),
      allowRunningPrimary: flags.bool("allow-running-primary")
    )
    let deadline = flags.isSet("command-timeout") ? invocation.timeout : nil
    do {
      return try await wait(for: "the standby to read the rest of the backup", interruption) {
        try await connection.client.call(
          "Standby/Promote",
          request,
          isRead: false,
          deadline: deadline
        )
      }
    } catch  where interruption.hasCome {
      throw unknownOutcome(.interrupted, "interrupted")
    } catch let error as ClientError {
      if error.isUnavailable || error.outcome == .unknown {
        throw unknownOutcome(.error, printable(error.message))
      }
      var failure = explained(error)
      if error.kind == .backupUnreadable {
        failure.detail = "to promote the standby with the data that it has, add --force"
      } else if error.kind == .primaryRuns {
        failure.detail = "stop it first; for two writable clusters, add --allow-running-primary"
      }
      throw failure
    }
  }

  private static func unknownOutcome(_ code: ExitCode, _ cause: String) -> Failure {
    Failure(
      code,
      "the outcome of the promotion is unknown: \(cause)",
      detail:
        "the standby cancels it unless it was already recorded; check with `martletctl standby status`"
    )
  }

  /// The member restarts after its response.
  private static func waitUntilWritable(
    _ connection: Connection,
    at endpoint: String,
    _ invocation: Invocation
  ) async throws {
    let isLimited = invocation.flags.isSet("command-timeout")
    let deadline = ContinuousClock.now + (isLimited ? invocation.timeout : restartTimeout)
    while true {
      do throws(ClientError) {
        return try await connection.confirmQuorum(at: endpoint)
      } catch {
        guard .now < deadline else {
          throw Failure(
            .error,
            "the promotion is recorded, but the member does not serve yet; see its log",
            detail: error.goText
          )
        }
      }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  private static func explained(_ error: ClientError) -> Failure {
    if error.isFailedPrecondition { return Failure(.error, printable(error.message)) }
    var failure = Failure(error)
    if failure.isPermissionDenied { failure.detail = "the standby commands require the role root" }
    if error.code == .userNameEmpty {
      failure.detail = "the standby has its primary's users; `martletctl status` prints the remedy"
    }
    return failure
  }

  // MARK: Output

  private static func summary(_ report: Martletpb.StandbyReport) -> String {
    let applied = report.applied ?? .init()
    var lines = ["Backup:       \(printable(report.url))", "Applied:      \(text(applied))"]
    if let available = report.available {
      let listed = duration(report.listedMillisecondsAgo)
      let count = available.revision - min(max(applied.revision, 0), available.revision)
      let time = duration(milliseconds(from: applied.time, to: available.time))
      var none = report.failure.isEmpty ? "nothing" : "nothing, as of that listing"
      if !report.warning.isEmpty { none = "unknown" }
      let behind =
        available.index <= applied.index
        ? none : "\(count) revision\(count == 1 ? "" : "s"), \(time)"
      lines += [
        "Available:    \(text(available)), listed \(listed) ago", "Behind:       \(behind)",
      ]
    } else {
      lines.append("Available:    unknown")
    }
    let latest = max(applied.time, report.available?.time ?? 0)
    let age = milliseconds(from: latest, to: Timestamp.now.milliseconds)
    lines.append("Last change:  \(duration(age)) ago")
    if !report.failure.isEmpty { lines.append("Problem:      \(printable(report.failure))") }
    return lines.joined(separator: "\n")
  }

  private static func text(_ position: Martletpb.StreamPosition?) -> String {
    "revision \(position?.revision ?? 0) (\(Timestamp(milliseconds: position?.time ?? 0)))"
  }

  private static func milliseconds(from start: Int64, to end: Int64) -> Int64 {
    Timestamp(milliseconds: end).milliseconds - Timestamp(milliseconds: start).milliseconds
  }

  /// Whole seconds from ten seconds on, and tenths below.
  private static func duration(_ milliseconds: Int64) -> String {
    let clamped = min(max(milliseconds, 0), Int64.max / 2_000_000)
    let step: Int64 = clamped < 10_000 ? 100 : 1000
    return GoDuration.text(.milliseconds(clamped / step * step))
  }

  private static func printable(_ text: String) -> String {
    String(decoding: KeyText.line(Array(text.utf8)), as: UTF8.self)
  }
}
