import MartletClient
import MartletFlags
import MartletJSON
import MartletKeyTools
import MartletProto

/// `export` and `import`.
enum FileCommands {
  static let all = [
    Command(
      path: ["export"],
      usage: "[options] [prefix]",
      summary: "Export keys and values as JSON or YAML",
      flags: [
        Flag(
          "format",
          "File format: json or yaml; the default follows the file extension, or is json",
          values: .words(["json", "yaml"])
        ),
        Flag(
          "output",
          short: "o",
          .string,
          "",
          "Output file; the default is standard output",
          values: .files
        ),
      ] + HistoryPointFlags.reading.all,
      formats: .unchecked,
      keyArguments: 0..<1,
      run: export
    ),
    Command(
      path: ["import"],
      usage: "[options] [file]",
      summary: "Import keys and values in JSON or YAML from a file or standard input",
      flags: [
        Flag("dry-run", .bool, "", "Show the changes without applying them"),
        Flag("key-prefix", .string, "", "Text to put before every key of the file"),
        Flag(
          "layout",
          "Layout of a file that is not an export: etcdctl, consul or nested; detected by default",
          values: .words(ImportOptions.Layout.allCases.map(\.rawValue))
        ),
        Flag(
          "leased",
          "Keys that had a lease: skip, renew for those of an export, or permanent for those of etcdctl's output",
          values: .words(ImportOptions.Leased.allCases.map(\.rawValue))
        ),
        Flag(
          "lists",
          "Lists in a nested file: index for one key per item, or comma for one key",
          values: .words(ImportOptions.Lists.allCases.map(\.rawValue))
        ),
        Flag(
          "nulls",
          "Null values in a nested file: skip or empty",
          values: .words(ImportOptions.Nulls.allCases.map(\.rawValue))
        ),
      ],
      formats: .lists,
      takesFiles: true,
      run: importFile
    ),
  ]

  // MARK: Export

  private static func export(_ invocation: Invocation) async throws {
    let prefix = try invocation.optionalArgument("prefix")
    let flags = invocation.flags
    let point = try HistoryPointFlags.reading.point(in: flags)
    let path = flags["output"]
    let isYAML = try isYAML(flags["format"], path)
    let file = path.isEmpty ? nil : try PartFile(path)
    let isBarWanted = file != nil || !Streams.isTerminal(1)
    do {
      try await invocation.withKeys { connection in
        let count = try await LongWork.run("exporting", isWanted: isBarWanted) { work in
          var list = ListPrinter(isJSON: !isYAML) { bytes in
            if let file { try file.write(bytes) } else { Streams.write(bytes) }
          }
          let pages = KeyPages<Etcdserverpb.RangeResponse>(
            connection,
            prefix: prefix,
            revision: try await point.revision(connection)
          )
          let count = try await write(pages, to: &list, isYAML: isYAML, work)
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

  static func isYAML(_ format: String, _ path: String) throws -> Bool {
    switch format {
    case "json": return false
    case "yaml": return true
    case "": return path.hasSuffix(".yaml") || path.hasSuffix(".yml")
    default:
      throw Failure.badArguments("unknown format \(GoText.quoted(format)), expecting json or yaml")
    }
  }

  private static func write(
    _ pages: KeyPages<Etcdserverpb.RangeResponse>,
    to list: inout ListPrinter,
    isYAML: Bool,
    _ work: LongWork
  ) async throws -> Int {
    var leases = LeaseLookup(pages.connection)
    var done = 0
    var total = 0
    for try await page in pages {
      total = max(total, Int(page.count))
      for pair in page.kvs {
        let entry = try await KeyEntry(exporting: pair, leases: &leases)
        try list.add(entry.json, lines: YAMLText.item(entry))
      }
      done += page.kvs.count
      try work.advance(done, of: total)
    }
    // An empty YAML document would not be read as an empty list.
    if isYAML, done == 0 { try list.add(.null, lines: Array("[]".utf8)) }
    return done
  }

  // MARK: Import

  private static func importFile(_ invocation: Invocation) async throws {
    guard invocation.arguments.count <= 1 else {
      throw Failure.badArguments("import takes at most one file")
    }
    let options: ImportOptions = try importOptions(invocation.flags)
    let path = invocation.arguments.first
    let file = try TextFile(path == "-" ? nil : path)
    // Nothing is written before the whole file has been read once.
    let total = try check(file, options)
    let isDryRun = invocation.flags.bool("dry-run")
    let changes = ChangeText(printer: invocation.printer, usesColour: Streams.usesColour)
    try await invocation.withKeys { connection in
      var dryRun = KeyImport(connection, options, isDryRun: true)
      var run = KeyImport(connection, options, isDryRun: false)
      do {
        let isBarWanted = invocation.showsProgress && !isDryRun
        try await LongWork.run("checking", isWanted: isBarWanted) { work in
          guard isDryRun else {
            return try await apply(EntryReader(file, options), &dryRun, of: total, work) { _ in }
          }
          try await ListPrinter.print(invocation.format) { list in
            try await apply(EntryReader(file, options), &dryRun, of: total, work) { change in
              try list.add(ChangeText.json(change), lines: changes.lines(change))
            }
          }
        }
        try await dryRun.finishCheck()
        if !isDryRun {
          try await LongWork.run("importing", isWanted: isBarWanted) { work in
            guard try await !run.writeAtOnce(after: dryRun) else { return }
            try await apply(EntryReader(file, options), &run, of: total, work) { _ in }
          }
        }
      } catch {
        let failure = Failure(writing: error)
        throw isDryRun
          ? failure : failure.adding("\(run.writtenCount) of \(total) keys were written")
      }
      let counts: KeyImport.Counts = isDryRun ? dryRun.counts : run.counts
      if counts.expired > 0 {
        Streams.warn(
          "Warning: \(counts.expired) keys are skipped because they had a lease; to import such keys, "
            + "add --leased renew for those with a `ttl`, or remove their `lease` in the file"
        )
      }
      guard invocation.format != .json else { return }
      Streams.print(
        isDryRun
          ? "would create \(counts.new) and change \(counts.changed) keys; \(counts.same) are the same"
          : "created \(counts.new) and changed \(counts.changed) keys; \(counts.same) were the same"
      )
    }
  }

  private static func importOptions(_ flags: FlagValues) throws -> ImportOptions {
    func choice<Choice: RawRepresentable<String> & CaseIterable>(_ name: String) throws -> Choice? {
      guard !flags[name].isEmpty else { return nil }
      if let chosen = Choice(rawValue: flags[name]) { return chosen }
      let words: String = Choice.allCases.map(\.rawValue).joined(separator: " or ")
      throw Failure.badArguments(
        "unknown --\(name) \(GoText.quoted(flags[name])), expecting \(words)"
      )
    }
    var options = ImportOptions()
    options.layout = try choice("layout")
    options.leased = try choice("leased")
    options.lists = try choice("lists")
    options.nulls = try choice("nulls")
    options.prefix = Array(flags["key-prefix"].utf8)
    return options
  }

  /// Reads the whole file. Returns how many keys it has. Throws when it is damaged or has a key twice.
  private static func check(_ file: TextFile, _ options: ImportOptions) throws -> Int {
    var entries = try EntryReader(file, options)
    // Hashes take less memory than the keys, and a collision of 64-bit hashes is negligibly rare.
    var seen: Set<Int> = []
    while let entry = try entries.next() {
      guard seen.insert(entry.key.hashValue).inserted else {
        let name = KeyText.quoted(entry.key)
        throw Failure(.invalidInput, "\(file.name): duplicate key \(name)")
      }
    }
    guard entries.hasContent else { throw Failure(.invalidInput, "\(file.name) is empty") }
    if entries.flaggedCount > 0 {
      Streams.warn("Warning: \(entries.flaggedCount) keys are imported without their Consul flags")
    }
    if entries.isPartial {
      Streams.warn("Warning: \(file.name) was written with --limit, and lacks keys of its range")
    }
    return seen.count
  }

  private static func apply(
    _ reader: EntryReader,
    _ run: inout KeyImport,
    of total: Int,
    _ work: LongWork,
    _ report: (KeyImport.Change) throws -> Void
  ) async throws {
    var entries: EntryReader = reader
    var batch: [KeyEntry] = []
    var bytes = 0
    while let entry = try entries.next() {
      batch.append(entry)
      bytes += entry.key.count + entry.value.count
      guard batch.count >= KeyImport.batchKeys || bytes >= KeyImport.batchBytes else { continue }
      try await run.add(batch, report: report)
      batch = []
      bytes = 0
      try work.advance(run.counts.all, of: total)
    }
    if !batch.isEmpty { try await run.add(batch, report: report) }
  }
}
