import MartletBase
import MartletCredentials
import MartletFlags
import MartletProto

/// All commands.
enum CommandTable {
  static let all: [Command] =
    GetCommand.all + KeyCommands.all + TxnCommand.all + WatchCommand.all + LeaseCommands.all
    + InviteCommand.all + CanStopCommand.all
    + MemberCommands.all + EndpointCommands.all + MaintenanceCommands.all + SnapshotCommands.all
    + ResolveCommand.all
    + UserCommands.all + RoleCommands.all + AuthCommands.all + LockCommand.all + ElectCommand.all
    + CheckCommands.all + MirrorCommand.all + TopCommand.all + ConsoleCommand.all
    + CompletionCommands.all + ListCommand.all + HistoryCommand.all + EditCommand.all
    + DiffCommand.all + SearchCommand.all + UsageCommand.all + CopyCommands.all
    + ExportCommand.all + ImportCommand.all
    + ScrubCommand.all + StatusCommand.all + BundleCommand.all + UndoCommand.all
    + StandbyCommands.all
    + LimitCommands.all + SettingCommands.all + ClusterCommands.all
    + RevocationCommands.all + RenewalCommand.all + AuthorityCommands.all + DowngradeCommands.all
    + [options]

  private static let options = Command(
    path: ["options"],
    usage: "",
    summary: "Show the global flags"
  ) { _ in
    Streams.print(
      "The following options can be passed to any command:\n\n"
        + HelpLayout.tableWithDefaults(GlobalFlags.all)
    )
  }

  /// The sections of `--help`, with the first words of their commands.
  static let tasks: KeyValuePairs<String, [String]> = [
    "Keys": [
      "get", "put", "del", "ls", "watch", "txn", "search", "edit", "cp", "mv", "import", "export",
      "history", "diff", "undo",
    ],
    "Coordination": ["lease", "lock", "elect"],
    "Monitoring": ["status", "console", "top", "slow", "usage", "endpoint", "check", "debug"],
    "Members": ["member", "move-leader"],
    "Maintenance": [
      "apply", "cluster", "setting", "limit", "compaction", "defrag", "scrub", "alarm", "downgrade",
    ],
    "Backup": ["snapshot", "standby", "make-mirror"],
    "Security": ["auth", "user", "role", "certificate", "token", "authority"],
    "This program": ["completion", "options", "version"],
  ]
}

/// Helpers for the commands.
extension Invocation {
  /// The bytes of an argument, exactly as they were given.
  func bytes(_ index: Int) -> [UInt8] { RawText.bytes(arguments[index]) }

  /// The single optional argument of a command that takes a prefix; empty when it is absent.
  func optionalArgument(_ name: String) throws -> [UInt8] {
    guard arguments.count <= 1 else {
      throw Failure.badArguments("\(command.name) takes at most one \(name)")
    }
    return arguments.isEmpty ? [] : bytes(0)
  }

  /// Throws if arguments would be left over. etcdctl ignores them, and so stores or selects something else.
  func checkArguments(countMax: Int) throws(Failure) {
    guard arguments.count > countMax else { return }
    var failure = Failure.badArguments(
      "\(command.name) takes at most \(countMax) arguments, but has \(arguments.count)"
    )
    failure.detail = "put a key or a value that has spaces in quotes"
    throw failure
  }

  /// The only argument. Throws `complaint` when there is not exactly one.
  func onlyArgument(or complaint: String) throws -> String {
    if arguments.count == 1 { return arguments[0] }
    guard let value = arguments.first(where: ["true", "false"].contains),
      let flag = command.flags.last(where: { $0.kind == .bool && flags.isSet($0.name) })
    else { throw Failure.badArguments(complaint) }
    throw Failure.badArguments(complaint)
      .adding("the value of a Boolean flag needs an equals sign, as in --\(flag.name)=\(value)")
  }
}

extension Printer {
  /// Prints a response that only confirms a change: `text` in the simple format, and the header as fields.
  func confirm(_ response: any Message, _ text: String, header: Etcdserverpb.ResponseHeader? = nil)
  {
    message(response, fields: { $0.header(header) }, simple: { print(text) })
  }
}

/// Understands the arguments that name keys.
enum KeyArguments {
  /// The range that the arguments and the flags `--prefix` and `--from-key` describe. With one of these
  /// flags there must be no end among the arguments.
  static func span(
    _ invocation: Invocation,
    _ arguments: [String]
  ) throws -> (key: [UInt8], end: [UInt8]) {
    let flags = invocation.flags
    let isPrefix = flags.bool("prefix")
    let isOpen = flags.bool("from-key")
    if isPrefix && isOpen {
      throw Failure.badArguments(
        "`--prefix` and `--from-key` cannot be set at the same time, choose one"
      )
    }
    var key = RawText.bytes(arguments[0])
    guard isPrefix || isOpen else {
      return (key, arguments.count > 1 ? RawText.bytes(arguments[1]) : [])
    }
    guard arguments.count == 1 else {
      throw Failure.badArguments(
        "too many arguments, only accept one argument when `--prefix` or `--from-key` is set"
      )
    }
    if key.isEmpty {
      key = [0]
      return (key, [0])
    }
    return (key, isOpen ? [0] : RangeEnd.ofPrefix(key))
  }
}
