import MartletFlags
import MartletHealth
import MartletKeyTools

/// `status`.
enum StatusCommand {
  static let all = [
    Command(
      path: ["status"],
      usage: "[options]",
      summary: "Show whether the cluster is healthy, and how to fix its problems",
      flags: [
        Flag("wait", .duration, "0s", "Wait at most this long for the cluster to become healthy")
      ],
      formats: .lists,
      run: run
    )
  ]

  private static let pause: Duration = .milliseconds(500)

  /// Repeats the survey until `isAwaited` accepts its result, or `--wait` has passed.
  static func assess(
    _ invocation: Invocation,
    until isAwaited: (Assessment) throws -> Bool
  ) async throws -> Assessment {
    let deadline: ContinuousClock.Instant = .now + invocation.flags.duration("wait")
    return try await invocation.withConnection { connection in
      while true {
        let latest = try await ClusterSurvey.assess(connection.client, timeout: invocation.timeout)
        guard try !isAwaited(latest), .now + pause < deadline else { return latest }
        try await Task.sleep(for: pause)
      }
    }
  }

  private static func run(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("status command accepts no arguments")
    }
    let assessment: Assessment = try await assess(invocation) { $0.health == .healthy }
    if invocation.format == .json {
      invocation.printer.json(assessment.json)
    } else {
      Streams.printStyled(assessment.text(usesColour: Streams.usesColour))
    }
    switch assessment.health {
    case .healthy: break
    case .degraded: throw Failure(status: 1, nil)
    case .unavailable: throw Failure(status: 2, nil)
    }
  }
}
