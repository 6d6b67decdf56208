import MartletHealth

/// `status`.
enum StatusCommand {
  static let all = [
    Command(
      path: ["status"],
      usage: "",
      summary: "Show whether the cluster is healthy, and how to fix its problems",
      formats: .lists,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("status command accepts no arguments")
    }
    let assessment = try await invocation.assessCluster(timeout: invocation.timeout)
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
