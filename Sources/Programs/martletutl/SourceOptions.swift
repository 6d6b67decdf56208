import ArgumentParser
import MartletOfflineTools
import MartletTerminal

/// The flags that select the store for commands that only read one.
struct SourceOptions: ParsableArguments {
  @Option(help: "The data directory of a stopped member.")
  var dataDir: String?

  @Option(help: "The member's log directory, if it is outside the data directory.")
  var walDir: String?

  @Option(help: "A snapshot file, or a database file copied from a data directory.")
  var snapshot: String?

  @OptionGroup var key: KeyOptions

  func validate() throws {
    guard (dataDir == nil) != (snapshot == nil) else {
      throw BadArguments(description: "exactly one of --data-dir and --snapshot is required")
    }
  }

  /// Opens the store that the flags select.
  func open(beside format: WriteOutFormat) throws -> OfflineStore {
    let origin: OfflineStore.Origin =
      try snapshot.map { .file(try SnapshotSource(path: $0)) }
      ?? .dataDirectory(dataDir ?? "", logDirectory: walDir)
    let store = try OfflineStore(
      origin,
      keyring: key.keyring(),
      ProgressDisplay.report(beside: format)
    )
    SignalHandler.end()
    return store
  }

  /// Writes the store to a snapshot, and prints what is in it.
  func save(to path: String, _ format: WriteOutFormat) throws {
    let store = try open(beside: format)
    let summary = try EtcdExport.run(store, to: path, ProgressDisplay.report(beside: format))
    let end: [Figure] =
      summary.logEnd.map {
        [
          Figure("last term", "LastTerm", "lastTerm", Int64(clamping: $0.term)),
          Figure("last index", "LastIndex", "lastIndex", Int64(clamping: $0.index)),
        ]
      } ?? []
    summary.print("saved to \(path)", end, as: format)
    if let (term, index) = summary.logEnd, !summary.otherVoters.isEmpty {
      let names: String = ControlCharacters.escaped(summary.otherVoters.joined(separator: ", "))
      Output.note(
        "warning: this snapshot may lack acknowledged writes. Its log ends at term \(term), index \(index). "
          + "Stop the other voters (\(names)), run this command there too, and use the snapshot with the highest term, then the highest index"
      )
    }
  }
}

extension EtcdExport.Summary {
  /// `action` begins the simple format, and `extra` ends the others.
  func print(_ action: String, _ extra: [Figure] = [], as format: WriteOutFormat) {
    let text =
      "\(action): revision \(revision), \(revisionCount) stored revisions, \(leaseCount) leases, "
      + "\(userCount) users, \(roleCount) roles, \(ByteCount.text(sizeBytes))"
    let figures = [
      Figure("revision", "Revision", "revision", revision),
      Figure("stored", "Stored revisions", "storedRevisions", revisionCount),
      Figure("leases", "Leases", "leases", leaseCount),
      Figure("users", "Users", "users", userCount),
      Figure("roles", "Roles", "roles", roleCount),
      Figure("size", "Size", "size", sizeBytes),
    ]
    Output.print(figures + extra, as: format, simple: text)
  }
}
