import MartletClient
import MartletFlags
import MartletHealth
import MartletJSON
import MartletKeyTools
import MartletTerminal

/// `setting ...`.
enum SettingCommands {
  static let all = [
    Command(
      path: ["setting", "list"],
      usage: "",
      summary: "List the settings, with each member's value and its source",
      formats: OutputFormat.Set(formats: [.simple, .json, .table]),
      run: list
    ),
    Command(
      path: ["setting", "set"],
      usage: "<name> <value>",
      summary: "Change a setting of all members, without a restart",
      flags: [
        Flag("force", .bool, "", "Store the value even if it is unusual, or a member cannot use it")
      ],
      formats: .lists,
      firstArguments: SettingNames.all,
      run: set
    ),
    Command(
      path: ["setting", "unset"],
      usage: "<name>",
      summary: "Return all members to the default of a setting",
      formats: .lists,
      firstArguments: SettingNames.all,
      run: unset
    ),
  ]

  /// The members may take several seconds to try a target that does not respond.
  static func timeout(of invocation: Invocation) -> Duration {
    invocation.flags.isSet("command-timeout") ? invocation.timeout : .seconds(20)
  }

  private static func list(_ invocation: Invocation) async throws {
    guard invocation.arguments.isEmpty else {
      throw Failure.badArguments("setting list command accepts no arguments")
    }
    let list: ClusterSettings.List = try await withSettings(invocation) { try await $0.list() }
    defer { for line in SettingText.warnings(list, list.settings) { Streams.warn(line) } }
    switch invocation.format {
    case .json: printJSON(.array(list.settings.map(SettingText.json)))
    case .table: Streams.print(SettingText.table(list).text())
    default: Streams.print(SettingText.lines(list).joined(separator: "\n"))
    }
  }

  private static func set(_ invocation: Invocation) async throws {
    guard invocation.arguments.count == 2 else {
      throw Failure.badArguments("setting set command needs a name and a value")
    }
    let name = invocation.arguments[0]
    let text = invocation.arguments[1]
    // An empty argument is usually a shell variable that is not set.
    guard !text.isEmpty else {
      throw Failure.badArguments("the value is empty").adding("to remove it, use setting unset")
    }
    // The server converts sizes with the same parser, but during an upgrade, a member of 0.7.0 takes only integers.
    let bytes: Int64? = name.hasSuffix("-bytes") ? ByteCount.parse(text) : nil
    let value: String = bytes.map { String($0) } ?? text
    try await withSettings(invocation) { settings in
      let checks: Bool = !invocation.flags.bool("force")
      if checks { try await check(name, value, keepsRetention: true, settings) }
      try await settings.set(name, to: value, checksMembers: checks)
      await confirm("Setting \(name) is \(value)", of: name, settings, invocation)
    }
  }

  /// Refuses a value that is valid, but probably discards more than is intended.
  static func check(
    _ name: String,
    _ value: String,
    keepsRetention: Bool,
    _ settings: ClusterSettings
  ) async throws {
    if name == "auto-compaction-mode", value == "revision" {
      let list: ClusterSettings.List = try await settings.list()
      try checkRetentionFlags(list)
      if keepsRetention { try checkRetentionSetting(list) }
    }
    if name == "backup-retention" { try checkBackupRetention(value) }
  }

  /// Whoever writes `6m` usually means months.
  private static func checkBackupRetention(_ text: String) throws(Failure) {
    guard let retention = GoDuration.parse(text), retention > .zero, retention < .seconds(3600)
    else { return }
    throw Failure(
      .error,
      "a retention of less than an hour would delete almost all points of the backup",
      detail: "`m` means minutes; for months, give days, such as 180d. Otherwise add --force"
    )
  }

  /// A small number was probably meant as hours, and would discard almost the whole history.
  private static func checkRetentionSetting(_ list: ClusterSettings.List) throws(Failure) {
    let modes: [ClusterSettings.MemberValue] = list["auto-compaction-mode"]?.members ?? []
    guard modes.contains(where: { $0.value != "revision" }),
      let retention = list["auto-compaction-retention"]?.members.first(where: {
        $0.source == .setting
      }),
      let number = UInt64(retention.value), (1..<1000).contains(number)
    else { return }
    throw Failure(
      .error,
      "the retention of \(number) hours would become one of \(number) revisions",
      detail: "set auto-compaction-retention to at least 1000 first, or add --force"
    )
  }

  /// A number is hours in the other modes, and no setting can correct a member's flag.
  private static func checkRetentionFlags(_ list: ClusterSettings.List) throws(Failure) {
    let modes: [ClusterSettings.MemberValue] = list["auto-compaction-mode"]?.members ?? []
    let affected = modes.filter { $0.source != .flag && $0.value != "revision" }.map(\.memberID)
    for retention in list["auto-compaction-retention"]?.members ?? []
    where retention.source == .flag && affected.contains(retention.memberID) {
      guard let number = UInt64(retention.value), number > 0 else { continue }
      throw Failure(
        .error,
        "the flag --auto-compaction-retention=\(number) of member \(Wording.printable(retention.memberName)) would count revisions instead of hours",
        detail: "remove that flag first, or add --force"
      )
    }
  }

  private static func unset(_ invocation: Invocation) async throws {
    let name: String = try invocation.onlyArgument(or: "setting unset command needs a name")
    try await withSettings(invocation) { settings in
      let wasSet: Bool = try await settings.unset(name) != nil
      let text = "Setting \(name) \(wasSet ? "is unset" : "was not set")"
      await confirm(text, of: name, settings, invocation)
    }
  }

  /// Waits until the members have acted on the change, and warns about those that do not follow it.
  private static func confirm(
    _ text: String,
    of name: String,
    _ settings: ClusterSettings,
    _ invocation: Invocation
  ) async {
    let list: ClusterSettings.List? = try? await settings.list()
    if invocation.format == .json {
      printJSON(list?[name].map(SettingText.json) ?? .object([("name", .string(name))]))
    } else {
      Streams.print(text)
    }
    guard let list else { return Streams.warn("Warning: the members' values are unknown") }
    // A change can also invalidate a related setting.
    let shown = list.settings.filter { setting in
      setting.name == name || setting.members.contains { $0.problem != nil }
    }
    for line in SettingText.warnings(list, shown) { Streams.warn(line) }
  }

  private static func withSettings<Value>(
    _ invocation: Invocation,
    _ body: (ClusterSettings) async throws -> Value
  ) async throws -> Value {
    try await invocation.withConnection { connection in
      do {
        return try await body(connection.client.settings.withDeadline(timeout(of: invocation)))
      } catch let error as ClientError where error.isUnimplemented {
        throw Failure(.error, "this server has no settings; they require Martlet")
      }
    }
  }

  private static func printJSON(_ value: JSONValue) {
    Printer(format: .json, isText: true).json(value)
  }
}
