import MartletClient
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto

/// `export`.
struct ExportCommand {
  private typealias Pages = KeyPages<Etcdserverpb.RangeResponse>

  enum Format: String, CaseIterable {
    case json, yaml, directory
  }

  static let all = [
    Command(
      path: ["export"],
      usage: "[options] [prefix]",
      summary: "Export keys and values as JSON, YAML or a directory with one file per key",
      flags: [
        Flag(
          "format",
          "Format: json, yaml or directory; the default follows the output's extension or final slash, or is json",
          values: .words(Format.allCases.map(\.rawValue))
        ),
        SourceFlags.keyPrefix,
        Flag(
          "output",
          short: "o",
          .string,
          "",
          "Output file or directory; the default is standard output",
          values: .files
        ),
        Flag("prune", .bool, "", "Remove the directory's files whose keys no longer exist"),
      ] + HistoryPointFlags.reading.all,
      formats: .unchecked,
      keyArguments: 0..<1,
      run: { try await ExportCommand($0).run() }
    )
  ]

  private let invocation: Invocation
  private let prefix: [UInt8]
  private let keyPrefix: [UInt8]
  private let point: HistoryPoint
  private let path: String

  private init(_ invocation: Invocation) throws {
    self.invocation = invocation
    keyPrefix = RawText.bytes(invocation.flags[SourceFlags.keyPrefix.name])
    prefix = invocation.arguments.isEmpty ? keyPrefix : try invocation.optionalArgument("prefix")
    point = try HistoryPointFlags.reading.point(in: invocation.flags)
    path = invocation.flags["output"]
    guard prefix.starts(with: keyPrefix) else {
      throw Failure.badArguments("the prefix must begin with --key-prefix")
    }
  }

  private func run() async throws {
    let format: Format = try Self.format(invocation.flags["format"], path)
    guard format != .directory else { return try await writeDirectory() }
    guard !invocation.flags.bool("prune") else {
      throw Failure.badArguments("--prune is only for an export to a directory")
    }
    try await writeFile(isYAML: format == .yaml)
  }

  private static func format(_ name: String, _ path: String) throws -> Format {
    if let format = Format(rawValue: name) { return format }
    guard name.isEmpty else {
      throw Failure.badArguments(
        "unknown format \(GoText.quoted(name)), expecting json, yaml or directory"
      )
    }
    if path.hasSuffix("/") || (path != "-" && KeySource.isDirectory(path)) { return .directory }
    return path.hasSuffix(".yaml") || path.hasSuffix(".yml") ? .yaml : .json
  }

  /// Calls `body` with the keys of each page. Returns their number, and the revision at which they were read.
  @discardableResult
  private func forEachPage(
    at revision: Int64,
    _ connection: Connection,
    _ work: LongWork,
    _ body: ([Mvccpb.KeyValue]) async throws -> Void
  ) async throws -> (count: Int, revision: Int64) {
    var done: Int = 0
    var total: Int = 0
    var read: Int64 = revision
    for try await page in Pages(connection, prefix: prefix, revision: revision) {
      if read <= 0 { read = page.revision }
      total = max(total, Int(page.count))
      try await body(page.kvs)
      done += page.kvs.count
      try work.advance(done, of: total)
    }
    return (done, read)
  }

  // MARK: A file

  private func writeFile(isYAML: Bool) async throws {
    let file = path.isEmpty ? nil : try PartFile(path)
    let isBarWanted = file != nil || !Streams.isTerminal(1)
    do {
      try await invocation.withKeys { connection in
        let count = try await LongWork.run("exporting", isWanted: isBarWanted) { work in
          var list = ListPrinter(isJSON: !isYAML) { bytes in
            if let file { try file.write(bytes) } else { Streams.write(bytes) }
          }
          var leases = LeaseLookup(connection)
          let revision: Int64 = try await point.revision(connection)
          let (count, _) = try await forEachPage(at: revision, connection, work) { pairs in
            for var entry in try await KeyEntry.exporting(pairs, leases: &leases) {
              entry.key.removeFirst(keyPrefix.count)
              guard !entry.key.isEmpty else {
                throw Failure.badArguments(
                  "--key-prefix is a key itself, so its name would be empty"
                )
              }
              try list.add(entry.json, lines: YAMLText.item(entry))
            }
          }
          // An empty YAML document would not be read as an empty list.
          if isYAML, count == 0 { try list.add(.null, lines: Array("[]".utf8)) }
          try list.finish()
          return count
        }
        try file?.finish()
        file?.confirm("exported \(count) keys to \(path)")
      }
    } catch {
      file?.discard()
      throw error
    }
  }

  // MARK: A directory

  private func writeDirectory() async throws {
    guard !path.isEmpty, path != "-" else {
      throw Failure.badArguments("--format directory needs the directory in --output")
    }
    var export = try DirectoryExport(to: path, prefix: prefix, keyPrefix: keyPrefix)
    try await invocation.withKeys { connection in
      let wanted: Int64 = try await point.revision(connection)
      let (_, revision) = try await LongWork.run("checking", isWanted: true) { work in
        try await forEachPage(at: wanted, connection, work) {
          for pair in $0 { try export.plan(pair) }
        }
      }
      _ = try await LongWork.run("exporting", isWanted: true) { work in
        try export.begin(prunes: invocation.flags.bool("prune"))
        return try await forEachPage(at: revision, connection, work) {
          for pair in $0 { try export.write(pair) }
        }
      }
      try export.finish()
    }
    if export.leasedCount > 0 {
      Streams.warn("Warning: \(export.leasedCount) keys are omitted because they have a lease")
    }
    let removed: String =
      export.removedCount > 0 ? ", and removed \(export.removedCount) files" : ""
    Streams.print("exported \(export.keyCount) keys to \(path)\(removed)")
  }
}
