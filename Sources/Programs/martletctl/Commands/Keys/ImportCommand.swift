import MartletFlags
import MartletKeyTools

/// `import`.
struct ImportCommand {
  static let all = [
    Command(
      path: ["import"],
      usage: "[options] [file or directory]",
      summary: "Import keys and values from JSON, YAML or a directory with one file per key",
      flags: [
        Flag(
          "check",
          .bool,
          "",
          "Show the changes, and exit with status \(ExitCode.drift.rawValue) if there are any; needs only read permission"
        ),
        Flag("dry-run", .bool, "", "Show the changes without applying them"),
        Flag("prefix", .string, "", "Prefix for --prune; the default is --key-prefix"),
        Flag(
          "prune",
          .bool,
          "",
          "Delete the keys of the prefix that the source lacks, unless they have a lease"
        ),
      ] + SourceFlags.all,
      formats: .lists,
      takesFiles: true,
      run: { try await ImportCommand($0).run() }
    )
  ]

  private let invocation: Invocation
  private let options: ImportOptions
  private let source: KeySource
  /// Nil without `--prune`.
  private let prunedPrefix: [UInt8]?

  private var isCheck: Bool { invocation.flags.bool("check") }
  private var isDryRun: Bool { isCheck || invocation.flags.bool("dry-run") }

  /// Reads the whole source once, so that nothing is written if it has an error.
  private init(_ invocation: Invocation) throws {
    guard invocation.arguments.count <= 1 else {
      throw Failure.badArguments("import takes at most one file or directory")
    }
    self.invocation = invocation
    options = try SourceFlags.options(invocation.flags)
    prunedPrefix = try Self.prunedPrefix(invocation.flags)
    source = try SourceFlags.source(invocation.arguments.first, options)
    guard let prunedPrefix else { return }
    try source.checkIsComplete(for: prunedPrefix)
    guard invocation.flags.isSet("prefix") || !source.isWithin(prunedPrefix + prunedPrefix) else {
      throw Failure.badArguments(
        "the names in \(source.name) begin with \(KeyText.quoted(prunedPrefix)) already; use --prefix "
          + "instead of --key-prefix, or both if the keys have that part twice"
      )
    }
  }

  private static func prunedPrefix(_ flags: FlagValues) throws -> [UInt8]? {
    guard flags.bool("prune") else {
      if flags.isSet("prefix") {
        throw Failure.badArguments("--prefix is only for --prune; --key-prefix changes the keys")
      }
      return nil
    }
    let prefix: String = flags[flags.isSet("prefix") ? "prefix" : SourceFlags.keyPrefix.name]
    guard let last = prefix.last else {
      throw Failure.badArguments("--prune needs a --prefix or --key-prefix that is not empty")
    }
    guard !last.isLetter, !last.isNumber else {
      throw Failure.badArguments(
        "--prune needs a prefix that ends with a separator, such as \(GoText.quoted(prefix + "/")); "
          + "otherwise it would also delete \(GoText.quoted(prefix + "2/"))"
      )
    }
    return RawText.bytes(prefix)
  }

  private func run() async throws {
    try await invocation.withKeys { connection in
      var plan = KeyImport(connection, options, mode: isCheck ? .comparing : .rehearsing)
      var writing = KeyImport(connection, options, mode: .writing)
      do {
        try await makePlan(&plan, connection)
        if !isDryRun {
          try await LongWork.run("importing", isWanted: invocation.showsProgress) { work in
            guard try await !writing.writeAtOnce(after: plan) else { return }
            try await pass(&writing, connection, work) { _ in }
          }
        }
      } catch {
        let failure = Failure(writing: error)
        guard !isDryRun else { throw failure }
        let total: Int = source.count + plan.counts.deleted
        let verb: String = prunedPrefix == nil ? "written" : "written or deleted"
        throw failure.adding("\(writing.writtenCount) of \(total) keys were \(verb)")
      }
      report(isDryRun ? plan.counts : writing.counts)
      if isCheck, plan.counts.differing > 0 { throw Failure(.drift, nil) }
    }
  }

  private func makePlan(_ plan: inout KeyImport, _ connection: Connection) async throws {
    let changes = ChangeText(printer: invocation.printer, usesColour: Streams.usesColour)
    try await LongWork.run("checking", isWanted: invocation.showsProgress && !isDryRun) { work in
      guard isDryRun else { return try await pass(&plan, connection, work) { _ in } }
      try await ListPrinter.print(invocation.format) { list in
        try await pass(&plan, connection, work) { change in
          try list.add(ChangeText.json(change), lines: changes.lines(change))
        }
      }
    }
    try await plan.finishCheck()
  }

  /// The deletions come last, so that a renamed key always exists under one of its names.
  private func pass(
    _ run: inout KeyImport,
    _ connection: Connection,
    _ work: LongWork,
    _ report: (KeyImport.Change) throws -> Void
  ) async throws {
    var done: Int = 0
    try await source.forEachBatch { entries in
      try work.advance(done, of: source.count)
      try await run.add(entries.map { .put($0) }, report: report)
      done += entries.count
    }
    guard let prunedPrefix else { return }
    try await source.forEachSurplus(prefix: prunedPrefix, connection) { keys in
      try work.advance(done, of: source.count)
      for key in keys { try source.checkIsAbsent(key) }
      try await run.add(keys.map { .delete($0) }, report: report)
    }
  }

  private func report(_ counts: KeyImport.Counts) {
    if counts.expired > 0 {
      Streams.warn(
        "Warning: \(counts.expired) keys are skipped because they had a lease; to import such keys, "
          + "add --leased renew for those with a `ttl`, or remove their `lease` in the file"
      )
    }
    guard invocation.format != .json else { return }
    let verbs: [String] =
      isDryRun ? ["would create", "change", "delete"] : ["created", "changed", "deleted"]
    let parts: [String] = zip(verbs, [counts.new, counts.changed, counts.deleted]).map {
      "\($0) \($1)"
    }
    let actions: String =
      prunedPrefix == nil
      ? "\(parts[0]) and \(parts[1])" : "\(parts[0]), \(parts[1]) and \(parts[2])"
    let were: String = isDryRun ? "are" : "were"
    let spared: String = counts.spared > 0 ? ", and \(counts.spared) with a lease \(were) kept" : ""
    Streams.print("\(actions) keys; \(counts.same) \(were) the same\(spared)")
  }
}
