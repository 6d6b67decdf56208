import ArgumentParser
import MartletOfflineTools
import MartletTerminal

struct SnapshotCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "snapshot",
    abstract: "Save, inspect and restore snapshots.",
    discussion: "All subcommands accept snapshots from Martlet and from etcd 3.4 to 3.7.",
    subcommands: [Save.self, Status.self, Restore.self, HashKVCommand.self]
  )

  struct Save: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Save a snapshot of a stopped member.",
      usage: "martletutl snapshot save <filename> --data-dir <data-dir> [<options>]",
      discussion: """
        The snapshot has the same format as one from `etcdctl snapshot save`, so etcd can restore it \
        too. It includes the member's whole log, for which a temporary copy of the store may be \
        made next to the file. In a cluster, only the newest log has every acknowledged write. \
        With --snapshot, a snapshot in Martlet's own format is converted to etcd's. \
        A snapshot is never encrypted, so an encrypted member needs --unencrypted.
        """
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var source: SourceOptions
    @OptionGroup var plainText: PlainTextOption
    @OptionGroup var output: OutputOptions

    func validate() throws {
      try file.check(for: "snapshot save")
      guard file.path != "-" else {
        throw BadArguments(description: "snapshot save needs a file, and cannot write to a pipe")
      }
      try plainText.checkSnapshot(hasKey: source.key.encryptionKeyFile != nil)
    }

    func run() throws { try source.save(to: file.path, output.format()) }
  }

  struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Verify a snapshot file and print its status.",
      usage: "martletutl snapshot status <filename> [--write-out <write-out>]",
      discussion: """
        Checks the SHA-256 and every page, then prints the hash, revision, total keys and total \
        size. For an etcd 3.6 snapshot the output follows etcdutl 3.6: deleted keys are not counted, \
        and the storage version is shown.
        """
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var key: KeyOptions
    @OptionGroup var output: OutputOptions

    func validate() throws { try file.check(for: "snapshot status") }

    func run() throws {
      let format = try output.format()
      let status = try SnapshotStatus(
        of: SnapshotSource(path: file.path),
        keyring: key.keyring(),
        ProgressDisplay.report(beside: format)
      )
      let hash = String(status.hash, radix: 16)
      let size = ByteCount.text(status.sizeBytes)
      var figures = [
        Figure("hash", "Hash", "hash", .number(Int64(status.hash)), shown: hash),
        Figure("revision", "Revision", "revision", status.revision),
        Figure("total keys", "Keys", "totalKey", status.recordCount),
        Figure("total size", "Size", "totalSize", .number(Int64(status.sizeBytes)), shown: size),
      ]
      if !status.storageVersion.isEmpty {
        figures.append(Figure("version", "Version", "version", .text(status.storageVersion)))
      }
      Output.print(figures, as: format)
    }
  }

  struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Restore a snapshot to a new data directory.",
      usage: "martletutl snapshot restore <filename> [<options>]",
      discussion: """
        Restores all keys, leases, users, roles and the authentication setting. \
        Restore the same file on each initial member of the new cluster, with its own --name. The \
        directory must be empty or not exist; the data appears in it only when it is complete. The \
        first start raises the revision and compacts the history, so that watchers list \
        their keys again. With --bump-revision or --keep-revision, give all members the same flags.
        """
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var member: MemberOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
      try member.checkBump()
      try file.check(for: "snapshot restore")
    }

    func run() throws {
      try member.restore(file.path, output.format())
    }
  }
}
