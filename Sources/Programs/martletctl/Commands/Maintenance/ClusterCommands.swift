import MartletApply
import MartletClient
import MartletFlags
import MartletHealth
import MartletKeyTools

/// `cluster ...`, which write the files that go with `apply`.
enum ClusterCommands {
  static let all = [
    ApplyCommand.command,
    Command(
      path: ["cluster", "export"],
      usage: "[options]",
      summary: "Export users, roles, limits and settings as a file for apply",
      flags: [
        Flag(
          "output",
          short: "o",
          .string,
          "",
          "Output file; the default is standard output",
          values: .files
        )
      ],
      formats: .unchecked,
      run: export
    ),
    Command(
      path: ["cluster", "schema"],
      usage: "",
      summary: "Print the JSON Schema of the files for apply",
      formats: .unchecked
    ) { invocation in
      try invocation.requireNoArguments()
      Printer(format: .json, isText: true).json(ClusterFile.schema(settings: SettingNames.all))
    },
  ]

  private static func export(_ invocation: Invocation) async throws {
    try invocation.requireNoArguments()
    let path: String = invocation.flags["output"]
    try await withAdministration(invocation) { connection in
      let text: String = try await ClusterReader(connection).observe().yaml
      let file = try PartFile(path.isEmpty ? "-" : path)
      do {
        try file.write(Array(text.utf8))
        try file.finish()
      } catch {
        file.discard()
        throw error
      }
    }
  }

  /// Runs `body` with a connection that waits for the user's rate limit, and as long as the calls for settings may take.
  static func withAdministration(
    _ invocation: Invocation,
    _ body: (Connection) async throws -> Void
  ) async throws {
    let timeout: Duration = SettingCommands.timeout(of: invocation)
    try await invocation.withConnection { connection in
      do {
        try await body(Connection(client: connection.client, timeout: timeout).waitingForRate)
      } catch let error as ClientError where error.code == .permissionDenied {
        throw Failure(error).adding("\(invocation.command.name) requires the root role")
      }
    }
  }
}
