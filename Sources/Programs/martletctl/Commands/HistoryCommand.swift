import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto

/// `history`.
enum HistoryCommand {
  static let all = [
    Command(
      path: ["history"],
      usage: "[options] <key>",
      summary: "Show the changes to a key since the last compaction",
      flags: [
        Flag("limit", .integer, "0", "Maximum number of most recent changes; 0 is unlimited")
      ],
      formats: .lists,
      keyArguments: 0..<1,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let key = RawText.bytes(try invocation.onlyArgument(or: "history takes one key"))
    let limit = Int(invocation.flags.integer("limit"))
    let printer = invocation.printer
    try await invocation.withKeys { connection in
      let history = KeyChanges(connection: connection, key: key)
      var oldest: Int64 = 0
      try await ListPrinter.print(invocation.format) { list in
        guard limit > 0 else {
          oldest = try await history.read { try add($0, to: &list, printer) }
          return
        }
        for change in try await history.last(limit) { try add(change, to: &list, printer) }
      }
      if oldest > 1, invocation.format == .simple {
        Streams.warn("(the history before revision \(oldest) has been compacted)")
      }
    }
  }

  private static func add(
    _ change: KeyChanges.Change,
    to list: inout ListPrinter,
    _ printer: Printer
  ) throws {
    switch change {
    case .put(let pair):
      try list.add(
        .object(
          [
            ("revision", .integer(pair.modRevision)), ("type", .string("PUT")),
            ("version", .integer(pair.version)), ("value", .bytes(pair.value)),
          ]
            + (pair.lease == 0
              ? [] : [("lease", .string(GoText.hex16(UInt64(bitPattern: pair.lease))))])
        ),
        lines: Array("\(pair.modRevision) PUT ".utf8) + printer.line(pair.value)
      )
    case .delete(let revision):
      try list.add(
        .object([("revision", .integer(revision)), ("type", .string("DELETE"))]),
        lines: Array("\(revision) DELETE".utf8)
      )
    }
  }
}
