import MartletFlags
import MartletKeyTools
import MartletProto

/// `diff`.
enum DiffCommand {
  static let all = [
    Command(
      path: ["diff"],
      usage: "[options] <prefix> [other prefix]",
      summary: "Show the differences between two revisions or two prefixes",
      flags: [
        Flag("rev", .integer, "0", "Revision of the old side; 0 is the current revision"),
        Flag("to-rev", .integer, "0", "Revision of the new side; 0 is the current revision"),
      ],
      formats: .lists,
      keyArguments: 0..<2,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    guard (1...2).contains(invocation.arguments.count) else {
      throw Failure.badArguments("diff takes one or two prefixes")
    }
    let isOnePrefix = invocation.arguments.count == 1
    if isOnePrefix, !flags.isSet("rev") {
      throw Failure.badArguments(
        "diff needs `--rev` or a second prefix"
      )
    }
    let changes = ChangeText(printer: invocation.printer, usesColour: Streams.usesColour)
    try await invocation.withKeys { connection in
      let pairs = KeyPairs(
        connection,
        old: (invocation.bytes(0), flags.integer("rev")),
        new: (invocation.bytes(isOnePrefix ? 0 : 1), flags.integer("to-rev"))
      )
      try await ListPrinter.print(invocation.format) { list in
        for try await pair in pairs where !pair.isEqual {
          try list.add(
            ChangeText.json(old: pair.old, new: pair.new),
            lines: changes.lines(old: pair.old, new: pair.new)
          )
        }
      }
    }
  }
}
