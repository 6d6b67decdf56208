import MartletClient
import MartletFiles
import MartletFlags
import MartletKeyTools
import MartletProto

/// `diff`.
enum DiffCommand {
  private static let oldSide = HistoryPointFlags(
    revision: "Revision of the old side; 0 is the current revision",
    time: "Time of the old side"
  )
  private static let newSide = HistoryPointFlags(
    prefix: "to-",
    revision: "Revision of the new side; 0 is the current revision",
    time: "Time of the new side"
  )

  static let all = [
    Command(
      path: ["diff"],
      usage: "[options] <prefix> [other prefix, file or directory]",
      summary: "Compare a prefix with an earlier revision, another prefix, a file or a directory",
      flags: oldSide.all + newSide.all + SourceFlags.all + DecodeFlags.onTerminal.all,
      formats: .lists,
      keyArguments: 0..<2,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    let flags = invocation.flags
    guard (1...2).contains(invocation.arguments.count) else {
      throw Failure.badArguments("diff takes a prefix, and optionally another prefix or a file")
    }
    let other: String? = invocation.arguments.dropFirst().first
    if other == nil, !oldSide.isSet(in: flags) {
      throw Failure.badArguments("diff needs `--at`, `--rev`, a second prefix or a file")
    }
    let hasSourceFlag: Bool = SourceFlags.all.contains { flags.isSet($0.name) }
    if hasSourceFlag, other == nil || newSide.isSet(in: flags) {
      throw Failure.badArguments(
        "the flags of a file need a file, and exclude --to-at and --to-rev"
      )
    }
    let old = try oldSide.point(in: flags)
    let new = try newSide.point(in: flags)
    let decoder = try DecodeFlags.onTerminal.decoder(for: invocation)
    let changes = ChangeText(
      printer: invocation.printer,
      usesColour: Streams.usesColour,
      decoder: decoder
    )
    let prefix: [UInt8] = invocation.bytes(0)
    func compare(_ connection: Connection) async throws {
      var source: KeySource?
      if let other, !newSide.isSet(in: flags),
        hasSourceFlag ? true : try await isPath(other, connection)
      {
        source = try SourceFlags.source(other, try SourceFlags.options(flags))
      }
      let revision: Int64 = try await old.revision(connection)
      let otherSide = (
        other.map { RawText.bytes($0) } ?? prefix, try await new.revision(connection)
      )
      try await ListPrinter.print(invocation.format) { list in
        func add(_ old: Mvccpb.KeyValue?, _ new: Mvccpb.KeyValue?) throws {
          try list.add(
            ChangeText.json(old: old, new: new, decoder: decoder),
            lines: changes.lines(old: old, new: new)
          )
        }
        if let source {
          // A directory never has the keys with a lease.
          let isDirectory: Bool = other.map(KeySource.isDirectory) ?? false
          return try await source.forEachDifference(prefix: prefix, at: revision, connection) {
            if !isDirectory || $1 != nil || $0?.lease == 0 { try add($0, $1) }
          }
        }
        for try await pair in KeyPairs(connection, old: (prefix, revision), new: otherSide)
        where !pair.isEqual {
          try add(pair.old, pair.new)
        }
      }
    }
    // Compared with another prefix or a file, a key that is omitted would appear as a difference.
    guard other == nil else { return try await invocation.withKeys(compare) }
    try await invocation.withReadableKeys(in: .prefix(prefix), compare)
  }

  /// Whether the second argument is a file or directory, and not a prefix. Throws if it is both, or a misspelled file.
  private static func isPath(_ name: String, _ connection: Connection) async throws -> Bool {
    if name == "-" || name.hasPrefix("./") || name.hasPrefix("../") { return true }
    let exists: Bool = Files.exists(name)
    let quoted: String = GoText.quoted(name)
    let hasKeys: Bool = try await hasKeys(RawText.bytes(name), connection)
    switch (exists, hasKeys) {
    case (true, true):
      let path: String = name.hasPrefix("/") ? "--key-prefix=\"\"" : GoText.quoted("./" + name)
      throw Failure.badArguments(
        "\(quoted) is both a path and a prefix of keys; use \(path) for the path, or add --to-rev=0 for the keys"
      )
    case (false, false) where !name.hasSuffix("/"):
      throw Failure.badArguments(
        "\(quoted) is neither a file nor a prefix of keys that you may read"
      )
    case (false, false): Streams.warn("(\(quoted) is no directory, and no key has that prefix)")
    default: break
    }
    return exists
  }

  private static func hasKeys(_ prefix: [UInt8], _ connection: Connection) async throws -> Bool {
    var request = Etcdserverpb.RangeRequest.prefix(prefix)
    request.countOnly = true
    do throws(ClientError) {
      return try await connection.range(request).count > 0
    } catch {
      guard error.code == .permissionDenied else { throw error }
      return false
    }
  }
}
