import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto

/// `search`.
enum SearchCommand {
  static let all = [
    Command(
      path: ["search"],
      usage: "[options] <text> [prefix]",
      summary: "Search keys and values; exit with status 1 if there is no match",
      flags: [
        Flag("ignore-case", short: "i", .bool, "", "Ignore case"),
        Flag("keys-only", .bool, "", "Search only the keys, not the values"),
        Flag("limit", .integer, "0", "Maximum number of matching keys; 0 is unlimited"),
        Flag("regex", .bool, "", "Treat the text as an extended regular expression, like grep -E"),
      ] + HistoryPointFlags.reading.all + DecodeFlags.onRequest.all,
      formats: .lists,
      keyArguments: 1..<2,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    guard (1...2).contains(invocation.arguments.count), !invocation.bytes(0).isEmpty else {
      throw Failure.badArguments("search takes a non-empty search text and at most one prefix")
    }
    let pattern = try TextPattern(
      invocation.bytes(0),
      isRegex: flags.bool("regex"),
      ignoresCase: flags.bool("ignore-case")
    )
    var request = Etcdserverpb.RangeRequest.prefix(
      invocation.arguments.count > 1 ? invocation.bytes(1) : []
    )
    let point = try HistoryPointFlags.reading.point(in: flags)
    request.keysOnly = flags.bool("keys-only")
    let limit = flags.integer("limit") > 0 ? Int(flags.integer("limit")) : .max
    let printer = invocation.printer
    let decoder = try DecodeFlags.onRequest.decoder(for: invocation)
    let isBarWanted = invocation.showsProgress && !Streams.isTerminal(1)
    var found = 0
    try await invocation.withReadableKeys(in: request) { connection in
      request.revision = try await point.revision(connection)
      let pages = KeyPages<Etcdserverpb.RangeResponse>(connection, request)
      try await LongWork.run("searching", isWanted: isBarWanted) { work in
        try await ListPrinter.print(invocation.format) { list in
          var done = 0
          var total = 0
          for try await page in pages {
            total = max(total, Int(page.count))
            for pair in page.kvs where found < limit {
              let decoded = decoder?.decode(pair.value)
              let lines = matchingLines(pair.value, decoded, pattern, printer)
              guard !lines.isEmpty || pattern.matches(pair.key) else { continue }
              found += 1
              try list.add(
                [
                  "key": .bytes(pair.key), "value": request.keysOnly ? nil : .bytes(pair.value),
                  "decoded": decoded.map { .bytes($0.text) },
                ],
                lines: text(pair.key, lines, printer)
              )
            }
            // People see results at once.
            try list.flush()
            done += page.kvs.count
            try work.advance(done, of: total)
            if found >= limit { return }
          }
        }
      }
    }
    if found == 0 { throw Failure(.error, nil) }
  }

  /// The lines that match, as they are printed. The stored bytes are searched too if the decoded text is incomplete.
  private static func matchingLines(
    _ value: [UInt8],
    _ decoded: DecodedValue?,
    _ pattern: TextPattern,
    _ printer: Printer
  ) -> [[UInt8]] {
    if let decoded {
      let lines = pattern.lines(in: decoded.text).map { Array($0.drop { $0 == UInt8(ascii: " ") }) }
      guard lines.isEmpty, decoded.isTruncated else { return lines }
    }
    return pattern.lines(in: value).map { printer.line(Array($0)) }
  }

  /// The key, and behind it the lines of its value that match.
  private static func text(
    _ key: [UInt8],
    _ lines: [[UInt8]],
    _ printer: Printer
  ) -> [UInt8] {
    let name = printer.line(key)
    guard !lines.isEmpty else { return name }
    let texts = lines.map { name + Array(": ".utf8) + $0 }
    return Array(texts.joined(separator: [UInt8(ascii: "\n")]))
  }
}
