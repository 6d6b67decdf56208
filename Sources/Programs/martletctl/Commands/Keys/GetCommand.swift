import Glibc
import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto
import MartletRPC

/// `get`.
enum GetCommand {
  static let all = [
    Command(
      path: ["get"],
      usage: "[options] <key> [range_end]",
      summary: "Read a key or a range of keys",
      flags: flags + [HistoryPointFlags.reading.time] + DecodeFlags.onRequest.all,
      formats: .withoutTable,
      keyArguments: 0..<2,
      run: run
    )
  ]

  static let flags = [
    Consistency.flag,
    Flag("count-only", .bool, "", "Print only the number of keys (fields and json formats)"),
    Flag("from-key", .bool, "", "Select all keys greater than or equal to the given key"),
    Flag("keys-only", .bool, "", "Omit the values"),
    Flag("limit", .integer, "0", "Maximum number of keys; 0 is unlimited"),
    Flag("max-create-rev", .integer, "0", "Select keys created at or before this revision"),
    Flag("max-mod-rev", .integer, "0", "Select keys last modified at or before this revision"),
    Flag("min-create-rev", .integer, "0", "Select keys created at or after this revision"),
    Flag("min-mod-rev", .integer, "0", "Select keys last modified at or after this revision"),
    Flag(
      "order",
      "Sort order: ASCEND (the default) or DESCEND",
      values: .words(["ASCEND", "DESCEND"])
    ),
    Flag("prefix", .bool, "", "Select all keys with the given prefix"),
    Flag("print-value-only", .bool, "", "Omit the keys (simple format)"),
    HistoryPointFlags.reading.revision,
    Flag(
      "sort-by",
      "Field to sort by: CREATE, KEY, MODIFY, VALUE or VERSION",
      values: .words(["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"])
    ),
    Flag("stream", .bool, "", "Receive the keys in several messages, even if they are few"),
    Flag(
      "tree",
      .bool,
      "",
      "Show all keys, or those with the given prefix, as a tree split at slashes"
    ),
    Flag("ttl", .bool, "", "Show the remaining time to live of each key"),
  ]

  static func run(_ invocation: Invocation) async throws {
    var request = try request(invocation)
    let flags = invocation.flags
    let point = try HistoryPointFlags.reading.point(in: flags)
    func setRevision(_ connection: Connection) async throws {
      request.revision = try await point.revision(connection, isSerializable: request.serializable)
    }
    if flags.bool("count-only"), ![.fields, .json].contains(invocation.format) {
      throw Failure.badArguments("--count-only is only for `--write-out=fields`")
    }
    var printer = invocation.printer
    printer.isValueOnly = flags.bool("print-value-only")
    if printer.isValueOnly, invocation.format != .simple {
      throw Failure.badArguments("print-value-only is only for `--write-out=simple`")
    }
    if flags.bool("tree"), invocation.format != .simple {
      throw Failure.badArguments("tree is only for `--write-out=simple`")
    }
    let showsTTL = flags.bool("ttl")
    if showsTTL, invocation.format == .protobuf || flags.bool("tree") || flags.bool("count-only") {
      throw Failure.badArguments(
        "--ttl cannot be used with --tree, --count-only or `--write-out=protobuf`"
      )
    }
    let decoder = try decoder(invocation)
    if flags.bool("tree") {
      func show(_ connection: Connection) async throws {
        try await setRevision(connection)
        try await printTree(request, connection, invocation)
      }
      // Only the server can sort a range.
      guard request.sortOrder == .none else { return try await invocation.withKeys(show) }
      return try await invocation.withReadableKeys(in: request, show)
    }
    try await invocation.withConnection { connection in
      try await setRevision(connection)
      try await printRange(request, connection, invocation, printer, decoder)
    }
  }

  private static func printRange(
    _ request: Etcdserverpb.RangeRequest,
    _ connection: Connection,
    _ invocation: Invocation,
    _ printer: Printer,
    _ decoder: ValueDecoder?
  ) async throws {
    let showsTTL: Bool = invocation.flags.bool("ttl")
    var output = RangePrinter(printer)
    var leases = LeaseLookup(connection)
    func add(_ response: Etcdserverpb.RangeResponse) async throws {
      var piece: Etcdserverpb.RangeResponse = response
      if let decoder {
        for index in piece.kvs.indices { decode(&piece.kvs[index], decoder) }
      }
      guard showsTTL else { return output.add(piece) }
      let statuses = try await leases.statuses(of: piece.kvs.lazy.map(\.lease))
      let seconds: [Int64?] = piece.kvs.map { pair in
        pair.lease == 0 ? nil : statuses[pair.lease]?.timeLeft.components.seconds ?? 0
      }
      output.add(piece, secondsLeft: seconds)
    }
    if let response = try await wholeResponse(to: request, connection, invocation.flags) {
      if response.count == 0 { await suggestPrefix(request, connection) }
      try await add(response)
    } else {
      let pages = KeyPages<Etcdserverpb.RangeResponse>(connection.waitingForRate, request)
      for try await page in pages { try await add(page) }
    }
    output.finish()
  }

  /// The most keys that are read with one request, unless the range cannot be read in pieces.
  private static let wholeKeysMax: Int64 = 10_000

  /// The response to one request; nil if the range is to be read in pieces.
  private static func wholeResponse(
    to request: Etcdserverpb.RangeRequest,
    _ connection: Connection,
    _ flags: FlagValues
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse? {
    let isDivisible: Bool =
      !request.rangeEnd.isEmpty && request.sortOrder == .none && !request.countOnly
    if isDivisible, flags.bool("stream") { return nil }
    guard isDivisible, flags.integer("max-recv-bytes") <= 0 else {
      return try await connection.range(request)
    }
    var bounded: Connection = connection
    bounded.responseBytesMax = PageSize.bytesMax
    var limited: Etcdserverpb.RangeRequest = request
    if !(1...wholeKeysMax).contains(request.limit) { limited.limit = wholeKeysMax }
    do throws(ClientError) {
      let response: Etcdserverpb.RangeResponse = try await bounded.range(limited)
      return response.more && limited.limit != request.limit ? nil : response
    } catch {
      guard error.kind == .messageTooLarge else { throw error }
      return nil
    }
  }

  /// On a terminal, mentions the keys that begin with a key that does not exist.
  private static func suggestPrefix(
    _ request: Etcdserverpb.RangeRequest,
    _ connection: Connection
  ) async {
    guard request.rangeEnd.isEmpty, Streams.isTerminal(STDOUT_FILENO) else { return }
    var below = Etcdserverpb.RangeRequest.prefix(request.key)
    below.revision = request.revision
    below.serializable = request.serializable
    below.countOnly = true
    guard let count = try? await connection.range(below).count, count > 0 else { return }
    let keys = count == 1 ? "1 key begins" : "\(count) keys begin"
    Streams.warnOnTerminal(
      "There is no such key, but \(keys) with it. Add --prefix to read by prefix."
    )
  }

  private static func decoder(_ invocation: Invocation) throws -> ValueDecoder? {
    guard let decoder = try DecodeFlags.onRequest.decoder(for: invocation) else { return nil }
    guard invocation.format == .simple, !invocation.flags.bool("tree") else {
      throw Failure.badArguments(
        "--decode and --proto are only for `--write-out=simple`, without --tree"
      )
    }
    return decoder
  }

  /// Replaces the key and the value by printable text. A value in no known format takes one line.
  private static func decode(_ pair: inout Mvccpb.KeyValue, _ decoder: ValueDecoder) {
    pair.key = KeyText.line(pair.key)
    pair.value = decoder.decode(pair.value)?.text ?? KeyText.line(pair.value)
  }

  private static func printTree(
    _ request: Etcdserverpb.RangeRequest,
    _ connection: Connection,
    _ invocation: Invocation
  ) async throws {
    let style = TreeStyle(
      isHex: invocation.flags.bool("hex"),
      hidesValues: request.keysOnly,
      usesColour: Streams.usesColour
    )
    // With these flags the server sorts or cuts the whole range, so it cannot be read in pages.
    if request.limit == 0, request.sortOrder == .none {
      var writer = TreeWriter(connection, request, style) { Streams.write($0) }
      return try await writer.run()
    }
    let response = try await connection.range(request)
    Streams.write(KeyTree(response.kvs.map { ($0.key, $0.value) }).lines(style))
  }

  /// The request that the flags and arguments describe.
  static func request(_ invocation: Invocation) throws -> Etcdserverpb.RangeRequest {
    let flags = invocation.flags
    let arguments = invocation.arguments
    let isTree = flags.bool("tree")
    guard !arguments.isEmpty || isTree else {
      throw Failure.badArguments(
        "get command needs one argument as key and an optional argument as range_end"
      )
    }
    try invocation.checkArguments(countMax: 2)
    if flags.bool("keys-only"), flags.bool("count-only") {
      throw Failure.badArguments(
        "`--keys-only` and `--count-only` cannot be set at the same time, choose one"
      )
    }
    var request = Etcdserverpb.RangeRequest()
    request.serializable = try Consistency.isSerializable(flags)
    if isTree, arguments.count < 2, !flags.bool("from-key") {
      let all = Etcdserverpb.RangeRequest.prefix(arguments.isEmpty ? [] : invocation.bytes(0))
      request.key = all.key
      request.rangeEnd = all.rangeEnd
    } else {
      (request.key, request.rangeEnd) = try KeyArguments.span(invocation, arguments)
    }
    request.limit = flags.integer("limit")
    request.revision = flags.integer("rev")
    request.keysOnly = flags.bool("keys-only")
    request.countOnly = flags.bool("count-only")
    request.minModRevision = flags.integer("min-mod-rev")
    request.maxModRevision = flags.integer("max-mod-rev")
    request.minCreateRevision = flags.integer("min-create-rev")
    request.maxCreateRevision = flags.integer("max-create-rev")
    try sort(flags, &request)
    return request
  }

  private static func sort(_ flags: FlagValues, _ request: inout Etcdserverpb.RangeRequest) throws {
    let target = flags["sort-by"].uppercased()
    switch target {
    case "CREATE": request.sortTarget = .create
    case "KEY", "": request.sortTarget = .key
    case "MODIFY": request.sortTarget = .mod
    case "VALUE": request.sortTarget = .value
    case "VERSION": request.sortTarget = .version
    default: throw Failure(.badFeature, "bad sort target \(flags["sort-by"])")
    }
    switch flags["order"].uppercased() {
    case "ASCEND": request.sortOrder = .ascend
    case "DESCEND": request.sortOrder = .descend
    case "": request.sortOrder = target.isEmpty ? .none : .ascend
    default: throw Failure(.badFeature, "bad sort order \(flags["order"])")
    }
  }
}

/// The flag `--consistency`.
enum Consistency {
  static let flag = Flag(
    "consistency",
    .string,
    "l",
    "Read consistency: l (linearizable) or s (serializable, possibly stale)",
    values: .words(["l", "s"])
  )

  static func isSerializable(_ flags: FlagValues) throws(Failure) -> Bool {
    switch flags["consistency"] {
    case "s": true
    case "l": false
    case let other: throw Failure(.badFeature, "unknown consistency flag \(GoText.quoted(other))")
    }
  }
}
