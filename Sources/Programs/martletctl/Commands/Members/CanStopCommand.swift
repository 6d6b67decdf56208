import MartletFlags
import MartletHealth
import MartletJSON
import MartletProto

/// `member can-stop`.
enum CanStopCommand {
  static let all: [Command] = [
    Command(
      path: ["member", "can-stop"],
      usage: "<memberID or name> [options]",
      summary: "Show whether the other members keep a quorum if this one stops",
      flags: [Flag("wait", .duration, "0s", "Wait at most this long until they do")],
      formats: .lists,
      takesMember: true,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let text: String = try invocation.onlyArgument(or: "member name not provided")
    let assessment: Assessment = try await StatusCommand.assess(invocation) {
      try judge($0, stopping: text).isSafe
    }
    let verdict: StopVerdict = try judge(assessment, stopping: text)
    if invocation.format == .json {
      invocation.printer.json(["safe": .bool(verdict.isSafe), "verdict": .string(verdict.text)])
    } else {
      Streams.print(verdict.text)
    }
    if !verdict.isSafe { throw Failure(status: 1, nil) }
  }

  private static func judge(_ assessment: Assessment, stopping text: String) throws -> StopVerdict {
    // Without a description of the cluster, the verdict is the same for every member.
    guard let cluster = assessment.cluster else { return StopVerdict(stopping: 0, assessment) }
    let roster = MemberRoster(cluster)
    guard let member = try roster.member(text) else {
      throw Failure(.badArguments, roster.absence(of: text))
    }
    return StopVerdict(stopping: member.id, assessment)
  }
}
