import ArgumentParser
import FoundationEssentials
import MartletConfiguration
import MartletEtcdFiles
import MartletMemberFiles
import MartletOfflineTools
import MartletTerminal

struct ReturnCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "to-etcd",
    abstract: "Return a cluster to etcd with its current data.",
    discussion: """
      On every member: run `check`, stop Martlet, and run `save`. When all have done that, run `restore`, start etcd, and \
      run `verify`. Each step can be repeated, and none deletes data.
      """,
    subcommands: [Check.self, Save.self, Restore.self, Verify.self]
  )

  struct Folder: ParsableArguments {
    @Argument(help: "The directory with the snapshots of all members.")
    var directory: String
  }

  struct ServerFlags: ParsableArguments {
    @Argument(
      parsing: .postTerminator,
      help: "The member's flags, or its --config-file. ETCD_* variables apply too."
    )
    var flags: [String] = []

    func server() throws -> ServerConfiguration {
      try ServerConfiguration(arguments: flags, environment: ProcessInfo.processInfo.environment)
    }

    func steps() throws -> EtcdReturn {
      let server: ServerConfiguration = try server()
      guard server.managed == nil else {
        throw MigrationError.flags(
          "etcd cannot run a managed member, because it would not renew its certificates; restore a "
            + "snapshot into a new etcd cluster instead"
        )
      }
      return EtcdReturn(
        dataDirectory: server.dataDirectoryPath,
        logDirectory: server.logDirectory.isEmpty ? nil : server.logDirectory,
        keyring: try server.resolve().keyring,
        quotaBytes: server.quotaBytes
      )
    }
  }

  struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Dry run: check the member's files, the free space and etcd's quota while the cluster serves."
    )

    @Argument(
      help: "A current snapshot of the cluster, in the directory for the members' snapshots."
    )
    var snapshot: String

    @OptionGroup var member: ServerFlags

    func run() throws {
      let file = try ReturnSnapshot(path: snapshot)
      try member.steps().check(file, ProgressDisplay.report(beside: .simple))
      let server: ServerConfiguration = try member.server()
      guard server.autoCompactionMode != "space" else {
        throw MigrationError.flags("etcd lacks --auto-compaction-mode space; choose another mode")
      }
      if case let count = file.learnerCount, count > server.maxLearners {
        print(
          "Warning: read replicas become learners, so etcd 3.6 and later need --max-learners=\(count)"
        )
      }
      print(
        "the return would work; etcd's database takes \(ByteCount.text(file.source.contentBytes))"
      )
    }
  }

  struct Save: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Save a snapshot with the whole log of a stopped member."
    )

    @OptionGroup var folder: Folder
    @OptionGroup var member: ServerFlags

    func run() throws {
      let path: String = try member.steps().save(
        in: folder.directory,
        ProgressDisplay.report(beside: .simple)
      )
      print("saved \(path)")
    }
  }

  struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Set a stopped member's files aside, and write etcd's from the newest snapshot."
    )

    @OptionGroup var folder: Folder

    @Option(
      help: "The names or IDs of the members that cannot save a snapshot, separated by commas."
    )
    var absent: [String] = []

    @OptionGroup var member: ServerFlags

    func run() throws {
      let outcome: EtcdReturn.Outcome = try member.steps().restore(
        from: folder.directory,
        absent: absent.flatMap { $0.split(separator: ",") }.map(String.init),
        ProgressDisplay.report(beside: .simple)
      )
      switch outcome {
      case .wasReturned: print("etcd can start; this member was restored before")
      case .returned(let folders):
        print("etcd can start; the previous files are in \(folders.joined(separator: " and "))")
      }
    }
  }
}
