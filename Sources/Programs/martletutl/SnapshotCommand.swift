import ArgumentParser
import MartletMigration
import MartletTerminal

struct SnapshotCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "snapshot",
    abstract: "Manages snapshots.",
    discussion: "All commands take snapshots of Martlet and of etcd 3.4 to 3.7.",
    subcommands: [Save.self, Status.self, Restore.self, HashKVCommand.self]
  )

  struct Save: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Writes a snapshot of a member that does not run.",
      usage: "martletutl snapshot save <filename> --data-dir <data-dir> [<options>]",
      discussion: """
        It is like the snapshot that `etcdctl snapshot save` fetches from a running member, and \
        `snapshot restore` of etcd takes it as well. A data directory whose log holds requests that are \
        not in its store yet is refused. With --snapshot, a snapshot of an earlier version of Martlet is \
        written anew, so that etcd takes it.
        """
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var source: SourceOptions
    @OptionGroup var output: OutputOptions

    func validate() throws { try file.check(for: "snapshot save") }

    func run() throws { try source.save(to: file.path, "saved", output.format()) }
  }

  struct Status: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Gets backend snapshot status of a given file.",
      usage: "martletutl snapshot status <filename> [--write-out <write-out>]",
      discussion: """
        Prints hash, revision, total keys and total size of a snapshot, of Martlet or of etcd, after \
        checking its SHA-256 and every page. A snapshot of etcd 3.6 is looked at as etcdutl 3.6 does it: \
        its keys are counted without deleted ones, and its storage version is shown.
        """
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var output: OutputOptions

    func validate() throws { try file.check(for: "snapshot status") }

    func run() throws {
      let format = try output.format()
      let status = try SnapshotStatus(
        of: SnapshotSource(path: file.path),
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
      abstract: "Restores a snapshot to the data directory of a member.",
      usage: "martletutl snapshot restore <filename> [<options>]",
      discussion: """
        Restored are all keys with their history, leases, users, roles and whether authentication is \
        on. Each founding member of the new cluster restores the same file, with its own --name. The \
        directory must be empty or not exist; the data appears in it when it is complete. \
        The store keeps its newest revision exactly, unless \
        --bump-revision raises it, for which every member must be given the same; it is never \
        lowered.
        """
    )

    @OptionGroup var file: FileArgument
    @OptionGroup var member: MemberOptions
    @OptionGroup var output: OutputOptions

    func validate() throws { try file.check(for: "snapshot restore") }

    func run() throws {
      try member.restore(file.path, "restored", output.format())
    }
  }
}
