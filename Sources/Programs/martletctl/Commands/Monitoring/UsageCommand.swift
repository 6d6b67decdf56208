import MartletBase
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto
import MartletTerminal

/// `usage`.
enum UsageCommand {
  static let all = [
    Command(
      path: ["usage"],
      usage: "[options] [prefix]",
      summary: "Show space usage by prefix: keys, bytes and stored history",
      flags: [
        Flag("depth", .integer, "1", "Number of directory levels to group by"),
        Flag("limit", .integer, "20", "Maximum number of entries, largest first"),
      ],
      formats: .lists,
      keyArguments: 0..<1,
      run: run
    )
  ]

  /// Less history is not worth a remark.
  private static let historyBytesMin: Int64 = 1 << 20

  private static func run(_ invocation: Invocation) async throws {
    let prefix = try invocation.optionalArgument("prefix")
    let flags = invocation.flags
    try await invocation.withReadableKeys(in: .prefix(prefix)) { connection in
      let usage = try await LongWork.run("reading", isWanted: invocation.showsProgress) { work in
        let level = try await TreeLevel(connection, below: prefix).fork()
        var usage = KeyUsage(
          prefix: level.prefix,
          depth: Int(clamping: flags.integer("depth")),
          limit: Int(clamping: flags.integer("limit"))
        )
        usage.countsLeadingSlash = false
        try await usage.read(connection, at: level.revision) { try work.advance($0, of: $1) }
        return usage
      }
      // etcd has no such account, and a user may lack the permission.
      var account = try? await connection.call(API.status)
      if account?.dbSizeLive == 0, account?.dbSizeHistory == 0 { account = nil }
      if invocation.format == .json {
        try printJSON(usage, account)
      } else {
        printTable(usage, invocation.printer)
        guard let account, connection.readable == nil else { return }
        try await printHistory(account, usage, below: prefix, connection)
      }
    }
  }

  /// The table is made from the current keys, so it lacks the history of deleted ones.
  private static func printHistory(
    _ account: Etcdserverpb.StatusResponse,
    _ usage: KeyUsage,
    below prefix: [UInt8],
    _ connection: Connection
  ) async throws {
    guard account.dbSizeHistory >= max(historyBytesMin, account.dbSizeLive / 10) else { return }
    let live: String = ByteCount.text(account.dbSizeLive)
    let history: String = ByteCount.text(account.dbSizeHistory)
    Streams.warn(
      "The whole store has \(live) of live data and \(history) of history, which includes deleted keys. "
        + "To discard the history: martletctl compaction \(account.header?.revision ?? 0)"
    )
    guard account.dbSizeHistory > max(account.dbSizeLive, 2 * Int64(usage.total.oldBytes)),
      let (name, bytes) = try await usage.largestHistory(below: prefix, connection)
    else { return }
    Streams.warn(
      "The largest history is that of \(KeyText.quoted(name)), with \(ByteCount.text(bytes))."
    )
  }

  private static func printJSON(_ usage: KeyUsage, _ account: Etcdserverpb.StatusResponse?) throws {
    func fields(_ sum: KeyUsage.Sum) -> [(name: String, value: JSONValue)] {
      [
        ("keys", .integer(sum.keys)), ("bytes", .integer(sum.bytes)),
        ("old_versions", .integer(sum.oldVersions)), ("old_bytes", .integer(sum.oldBytes)),
      ]
    }
    let entries = usage.entries.map { entry in
      JSONValue.object([("name", .bytes(entry.name))] + fields(entry.sum))
    }
    let store: JSONValue? = account.map {
      .object([
        ("live_bytes", .integer($0.dbSizeLive)), ("history_bytes", .integer($0.dbSizeHistory)),
      ])
    }
    let value = JSONValue.object([
      ("entries", .array(entries)),
      ("others", .object([("entries", .integer(usage.otherCount))] + fields(usage.others))),
      ("total", .object(fields(usage.total))), ("store", store ?? .null),
    ])
    Streams.write(value.encoded(asText: true) + [UInt8(ascii: "\n")])
  }

  private static func printTable(_ usage: KeyUsage, _ printer: Printer) {
    var rows = usage.entries.map { row($0.sum, printer.line($0.name)) }
    if usage.otherCount > 0 {
      rows.append(row(usage.others, Array("(\(usage.otherCount) others)".utf8)))
    }
    rows.append(row(usage.total, Array("(total)".utf8)))
    let headings = ["KEYS", "SIZE", "OLD VERSIONS", "THEIR SIZE"]
    // Names are bytes, so they are appended after an empty last column.
    let figures: [[String]] = ([headings] + rows.map(\.cells)).map { $0 + [""] }
    let names: [[UInt8]] = [Array("NAME".utf8)] + rows.map(\.name)
    let lines = zip(Columns.lines(figures, aligned: .right), names)
    Streams.write(lines.flatMap { Array($0.utf8) + $1 + [UInt8(ascii: "\n")] })
  }

  private static func row(
    _ sum: KeyUsage.Sum,
    _ name: [UInt8]
  ) -> (cells: [String], name: [UInt8]) {
    let cells = [
      "\(sum.keys)", ByteCount.text(sum.bytes), "\(sum.oldVersions)", ByteCount.text(sum.oldBytes),
    ]
    return (cells, name)
  }
}
