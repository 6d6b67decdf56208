import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `history`.
enum HistoryCommand {
  private static let start = HistoryPointFlags(
    revision: "Show the changes from this revision on",
    time: "Show the changes after this time"
  )

  static let all = [
    Command(
      path: ["history"],
      usage: "[options] <key or prefix>",
      summary: "Show the changes to a key or a prefix since the last compaction",
      flags: [
        Flag("limit", .integer, "0", "Maximum number of most recent changes; 0 is unlimited"),
        Flag(
          "long",
          .bool,
          "",
          "Show the time and author of each change; the default on a terminal and with --prefix"
        ),
        Flag("prefix", .bool, "", "Select all keys with the given prefix"),
      ] + start.all + DecodeFlags.onTerminal.all,
      formats: .lists,
      keyArguments: 0..<1,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    let key = RawText.bytes(try invocation.onlyArgument(or: "history takes one key"))
    let point = try start.point(in: flags)
    let isLong =
      flags.isSet("long") ? flags.bool("long") : flags.bool("prefix") || Streams.isTerminal(1)
    let decoder = try DecodeFlags.onTerminal.decoder(for: invocation)
    let range: Etcdserverpb.RangeRequest = flags.bool("prefix") ? .prefix(key) : .init(key: key)
    try await invocation.withReadableKeys(in: range) { connection in
      let first = try await firstRevision(at: point, connection)
      var oldest: Int64 = 0
      try await ListPrinter.print(invocation.format) { list in
        var history = HistoryPrinter(
          connection: connection,
          printer: invocation.printer,
          decoder: decoder,
          showsOrigins: isLong || invocation.format == .json,
          showsKeys: flags.bool("prefix")
        )
        oldest = try await read(key, from: first, flags, connection) { key, change in
          try await history.add(change, of: key, to: &list)
        }
        try await history.flush(to: &list)
      }
      if oldest > max(first, 1), invocation.format == .simple {
        Streams.warn("(the history before revision \(oldest) has been compacted)")
      }
    }
  }

  /// For a time before the history, the list begins where the history does.
  private static func firstRevision(
    at point: HistoryPoint,
    _ connection: Connection
  ) async throws -> Int64 {
    guard case .time(let time) = point else { return try await point.startRevision(connection) }
    do {
      return try await connection.revision(at: time) + 1
    } catch RevisionTimeError.beforeHistory {
      return 0
    }
  }

  /// Calls `body` with the selected changes, the oldest first. Returns the oldest revision that the store has, or 0 if
  /// that was not determined.
  private static func read(
    _ key: [UInt8],
    from first: Int64,
    _ flags: FlagValues,
    _ connection: Connection,
    _ body: (_ key: [UInt8], KeyChanges.Change) async throws -> Void
  ) async throws -> Int64 {
    let limit = Int(flags.integer("limit"))
    guard flags.bool("prefix") else {
      let changes = KeyChanges(connection: connection, key: key)
      guard limit > 0 else {
        return try await changes.read { if $0.revision >= first { try await body(key, $0) } }
      }
      for change in try await changes.last(limit) where change.revision >= first {
        try await body(key, change)
      }
      return 0
    }
    var latest: [(key: [UInt8], change: KeyChanges.Change)] = []
    let oldest = try await connection.forEachChange(prefix: key, from: first) { event in
      guard limit > 0 else { return try await body(event.key, KeyChanges.Change(event)) }
      latest.append((event.key, KeyChanges.Change(event)))
      if latest.count / 2 >= limit { latest.removeFirst(latest.count - limit) }
    }
    for (key, change) in latest.suffix(max(limit, 0)) { try await body(key, change) }
    return oldest
  }
}
