import ArgumentParser

struct BackupCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "backup",
    abstract: "List, verify, restore and read the continuous backup of a cluster.",
    discussion: "A cluster writes such a backup when its members run with --backup-url.",
    subcommands: [BackupList.self, BackupVerify.self, BackupRestoreCommand.self, BackupGet.self]
  )

  /// Throws for the command line of etcdutl's `backup`, which has flags but no subcommand.
  static func rejectEtcdForm(_ arguments: [String]) throws(BadArguments) {
    let flags = ["--data-dir", "--wal-dir", "--backup-dir", "--backup-wal-dir", "--with-v3"]
    guard arguments.first == "backup", let next = arguments.dropFirst().first,
      flags.contains(String(next.prefix { $0 != "=" }))
    else { return }
    throw BadArguments(
      description: """
        etcdutl's `backup --data-dir` is not supported. For a continuous backup, start the members \
        with --backup-url, and use `martletutl backup list`, `martletutl backup verify` and \
        `martletutl backup restore` with --from URL. To copy the data of a stopped member, use \
        `martletutl snapshot save FILE --data-dir DIR`
        """
    )
  }
}
