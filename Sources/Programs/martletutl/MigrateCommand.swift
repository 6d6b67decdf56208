import ArgumentParser
import MartletBase
import MartletEtcdFiles
import MartletFiles
import MartletOfflineTools
import MartletTerminal

struct MigrateCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "migrate",
    abstract: "Migrate from etcd to Martlet, and back.",
    subcommands: [Rehearse.self, TakeOver.self, Revert.self, ReturnCommand.self]
  )

  struct Rehearse: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Try a take-over on a snapshot of etcd, and print its duration and the space that it needs.",
      discussion: "Run it on a member's machine and disk. The temporary files are removed."
    )

    @OptionGroup var file: FileArgument

    @Option(help: "The directory for the temporary files; by default that of the snapshot.")
    var tempDir: String?

    @OptionGroup var key: KeyOptions
    @OptionGroup var output: OutputOptions

    func validate() throws { try file.check(for: "migrate rehearse") }

    func run() throws {
      let format = try output.format()
      let result = try TakeOverRehearsal(
        of: SnapshotSource(path: file.path),
        in: tempDir ?? Files.parent(of: file.path),
        isEncrypted: key.keyring() != nil,
        ProgressDisplay.report(beside: format)
      )
      let milliseconds = Int((result.duration / .milliseconds(1)).rounded(.up))
      let tenths: Int = (milliseconds + 99) / 100
      let figures: [Figure] = [
        Figure("revision", "Revision", "revision", result.revision),
        Figure("members", "Members", "members", result.memberCount),
        Figure("milliseconds", "Milliseconds", "milliseconds", milliseconds),
        Figure("space", "Space", "spaceBytes", result.spaceBytes),
      ]
      let text: String =
        "revision \(result.revision) converts in \(tenths / 10).\(tenths % 10) s; each member needs up to \(ByteCount.text(result.spaceBytes)) of free space"
      Output.print(figures, as: format, simple: text)
    }
  }

  struct Revert: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Return a data directory to etcd, unless its member has taken part in a Martlet cluster."
    )

    @Option(help: "The stopped member's data directory.")
    var dataDir: String

    @Option(help: "The log directory, if it is outside the data directory.")
    var walDir: String?

    @OptionGroup var key: KeyOptions
    @OptionGroup var output: OutputOptions

    func run() throws {
      let format = try output.format()
      var takeOver = EtcdTakeOver(dataDirectory: dataDir, logDirectory: walDir)
      takeOver.keyring = try key.keyring()
      try takeOver.revert(ProgressDisplay.report(beside: format))
      Output.print(
        [Figure("data directory", "Data directory", "dataDir", .text(dataDir))],
        as: format,
        simple: "etcd can start on \(dataDir) again"
      )
    }
  }

  struct TakeOver: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Convert the data directory of a stopped etcd member (3.4 to 3.7) in place.",
      discussion: """
        `martlet` does this automatically when it starts on such a directory. The new files are \
        written next to etcd's, and etcd's database is renamed to db.taken-over. Run this command as \
        the user who will start the member.
        """
    )

    @Option(help: "The etcd member's data directory.")
    var dataDir: String

    @Option(help: "etcd's write-ahead log directory, if it is outside the data directory.")
    var walDir: String?

    @OptionGroup var key: KeyOptions
    @OptionGroup var output: OutputOptions

    func run() throws {
      let format = try output.format()
      var takeOver = EtcdTakeOver(dataDirectory: dataDir, logDirectory: walDir)
      takeOver.keyring = try key.keyring()
      let summary = try takeOver.run(ProgressDisplay.report(beside: format))
      if let warning = summary.warning { Output.note("warning: \(warning)") }
      let notInDatabase = summary.last - summary.applied
      let text =
        "took over \(dataDir): member \(summary.memberID) of cluster \(summary.clusterID), revision "
        + "\(summary.revision) and \(notInDatabase) entries after it, \(summary.leaseCount) leases, "
        + "\(summary.userCount) users, \(summary.roleCount) roles"
      let figures = [
        Figure("member", "Member", "member", .text("\(summary.memberID)")),
        Figure("cluster", "Cluster", "cluster", .text("\(summary.clusterID)")),
        Figure("revision", "Revision", "revision", summary.revision),
        Figure("stored", "Stored revisions", "storedRevisions", summary.revisionCount),
        Figure("entries", "Entries after it", "entries", notInDatabase),
        Figure("leases", "Leases", "leases", summary.leaseCount),
        Figure("users", "Users", "users", summary.userCount),
        Figure("roles", "Roles", "roles", summary.roleCount),
      ]
      Output.print(figures, as: format, simple: text)
      if format == .simple, summary.hasV2Keys {
        print("the keys of the v2 API are imported when the cluster starts")
      }
    }
  }
}
