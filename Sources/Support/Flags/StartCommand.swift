/// What a command line asks a long-running program to do.
package enum CommandOutcome<Plan: Sendable>: Sendable {
  case serve(Plan)
  /// Print the text to standard output and exit with 0.
  case print(String)
  /// Print the text to standard error and exit with the code.
  case fail(String, exitCode: Int32)
}

/// The only command of a group such as `martlet gateway`. Its error messages are etcd's.
package struct StartCommand: Sendable {
  private let group: String
  private let summary: String
  private let parser: FlagParser

  package init(of group: String, summary: String, flags: [Flag]) {
    self.group = group
    self.summary = summary
    parser = FlagParser(.go, flags: flags + [Flag("help", short: "h", .bool, "", "help for start")])
  }

  /// Reads the arguments after the group's name. Flags may precede `start`, too.
  package func read<Plan>(
    _ arguments: [String],
    makePlan: (FlagValues) throws -> Plan
  ) -> CommandOutcome<Plan> {
    var words = arguments
    let name = parser.indexOfCommand(in: words).map { words.remove(at: $0) }
    if name == "help" || arguments.allSatisfy({ ["-h", "--help", "-help"].contains($0) }) {
      return .print(groupHelp)
    }
    guard name == "start" else {
      let problem = #"unknown command "\#(name ?? "")" for "\#(group)""#
      return .fail("Error: \(problem)\n\(groupHelp)", exitCode: 1)
    }
    do {
      let parsed = try parser.parse(words)
      for (name, text) in parsed.values.given {
        for flag in parser.flags where flag.name == name { try parser.check(text, for: flag) }
      }
      if parsed.values.bool("help") { return .print("\(summary)\n\n\(usage)") }
      if let word = parsed.arguments.first {
        let reason = TypographicMark.objection(to: word).map { ": \($0)" } ?? ""
        throw FlagError(#"unknown command "\#(word)" for "\#(group) start"\#(reason)"#)
      }
      return .serve(try makePlan(parsed.values))
    } catch {
      return .fail("Error: \(error)\n\(usage)\n", exitCode: 1)
    }
  }

  private var groupHelp: String {
    "\(summary)\n\nUsage:\n  \(group) [command]\n\nAvailable Commands:\n  start       \(summary)"
  }

  private var usage: String {
    "Usage:\n  \(group) start [flags]\n\nFlags:\n\(HelpLayout.tableWithTypes(parser.flags))"
  }
}
