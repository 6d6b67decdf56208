import MartletConfiguration
package import MartletFlags

/// The command line of `martlet init` or `martlet join`.
package struct SetupCommand: Sendable {
  /// Nil for `init`.
  let token: JoinToken?
  let flags: FlagValues
  let environment: [String: String]

  private static let nameFlag = Flag(
    "name",
    .string,
    "",
    "Name of this member. Default: the host name."
  )
  private static let keepData = Flag(
    "keep-data",
    .bool,
    "false",
    "Keep the data of a single-member cluster in the directory, such as a restored snapshot."
  )
  /// These apply to one start, and must not be repeated by the next.
  private static let unsaved: Set<String> = [
    "data-dir", "keep-data", "force-new-cluster", "max-feature-level",
  ]

  /// Reads `arguments`, which begin with the name of the command.
  package static func read(
    _ arguments: [String],
    environment: [String: String]
  ) -> CommandOutcome<SetupCommand> {
    let isInit = arguments.first == "init"
    let founding = [SetupFlags.certificateValidity, keepData, SetupFlags.recoveryKeyFile]
    let own = SetupFlags.common + (isInit ? founding : [])
    do {
      let (flags, words) = try parse(Array(arguments.dropFirst()), own + FlagTable.definitions)
      if flags.isSet("help") { return .print(help(isInit: isInit, own)) }
      guard words.count == (isInit ? 0 : 1) else {
        throw FlagError(isInit ? "init takes no arguments." : "join takes one argument, the token.")
      }
      try check(flags, environment)
      let token = try words.first.map { try JoinToken($0) }
      return .serve(SetupCommand(token: token, flags: flags, environment: environment))
    } catch let error as FlagError {
      let hint = error.suggestion.map { ". Did you mean --\($0)?" } ?? ""
      return .fail("martlet: \(error)\(hint)\nSee 'martlet \(arguments[0]) --help'.", exitCode: 2)
    } catch {
      return .fail("martlet: \(error)", exitCode: 1)
    }
  }

  /// Go's syntax, but with flags after the token too.
  private static func parse(
    _ arguments: [String],
    _ definitions: [Flag]
  ) throws(FlagError) -> (flags: FlagValues, words: [String]) {
    var (flags, words, rest) = (FlagValues(definitions), [String](), arguments)
    while !rest.isEmpty {
      let parsed = try FlagParser(.go, flags: definitions).parse(rest)
      for (name, text) in parsed.values.given { flags.set(name, text) }
      words += parsed.arguments.prefix(1)
      rest = Array(parsed.arguments.dropFirst())
    }
    return (flags, words)
  }

  private static func check(_ flags: FlagValues, _ environment: [String: String]) throws(FlagError)
  {
    for (name, text) in flags.given {
      guard !SetupFlags.derived.contains(name), !["config-file", "version"].contains(name) else {
        throw FlagError("--\(name) cannot be used with init or join.")
      }
      guard !text.contains(where: \.isNewline) else {
        throw FlagError("--\(name): the value contains a line break.")
      }
    }
    guard environment["ETCD_CONFIG_FILE", default: ""].isEmpty else {
      throw FlagError("ETCD_CONFIG_FILE cannot be used with init or join.")
    }
  }

  private static func help(isInit: Bool, _ own: [Flag]) -> String {
    let heading =
      isInit
      ? """
      Usage: martlet init [flags]

      Create a cluster of one member with TLS and authentication, and run that member.
      Add others with `martletctl member invite` and `martlet join`.
      """
      : """
      Usage: martlet join TOKEN [flags]

      Join the cluster that has issued the token (`martletctl member invite`), and run the
      new member.
      """
    let shown = [nameFlag] + FlagTable.definitions.filter { $0.name == "data-dir" } + own
    let paragraphs = shown.map { HelpLayout.paragraph($0, mark: "", showsDefault: true) }
    return """
      \(heading)

      The settings are saved in the data directory. The same command restarts the member, and so
      does `martlet --data-dir DIR`. The flags of `martlet --help` are accepted and saved too,
      except those for advertised URLs, the initial cluster and certificates.

      Flags:
      \(paragraphs.joined(separator: "\n"))
      """
  }

  // MARK: Values

  /// A flag's value, or else that of its environment variable; nil when both are empty.
  func value(_ name: String) -> String? {
    let variable = environment[FlagEnvironment.variable(for: name, prefix: "ETCD_")]
    return [flags.isSet(name) ? flags[name] : nil, variable.map { TextList.trimmed($0) }]
      .lazy.compactMap { $0 }.first { !$0.isEmpty }
  }

  var keepsData: Bool { token == nil && flags.bool(Self.keepData.name) }

  /// Whether the member takes over the authorities in its restored data, or in the backup that it follows.
  var recoversAuthorities: Bool { token == nil && !flags[SetupFlags.recoveryKeyFile.name].isEmpty }

  /// The given flags as they are saved. Paths are absolute, so that a restart works from any directory.
  var savedValues: [String: String] {
    var values: [String: String] = [:]
    for (name, text) in flags.given where !Self.unsaved.contains(name) {
      let isPath =
        name.hasSuffix("-file") || name.hasSuffix("-dir")
        || ["admin-config", "audit-log"].contains(name)
      let paths = Self.paths(in: text, of: name)
      values[name] = isPath ? paths.map { LocalMachine.absolute($0) }.joined(separator: ",") : text
    }
    for name in SetupFlags.repeatable where flags.isSet(name) {
      values[name] = flags.trimmedList(name).joined(separator: ",")
    }
    values["log-outputs"] = values["log-outputs"].map { text in
      TextList.items(text)
        .map { LogSettings.Output($0) == .file($0) ? LocalMachine.absolute($0) : $0 }
        .joined(separator: ",")
    }
    values["name"] = value("name")
    return values
  }

  /// The paths in the value of a flag that names one file or several.
  static func paths(in text: String, of flag: String) -> [String] {
    flag == "backup-key-file" ? TextList.items(text) : [text]
  }

  /// The configuration of the member that has `settings`.
  func configuration(_ settings: SavedSettings) throws(ConfigurationError) -> LoadedConfiguration {
    var serverFlags = FlagValues(FlagTable.definitions)
    for (name, text) in flags.given where FlagTable.flag(name) != nil {
      serverFlags.set(name, text)
    }
    if value("data-dir") == nil { serverFlags.set("data-dir", settings.dataDirectory) }
    return try LoadedConfiguration(flags: serverFlags, environment: environment, settings: settings)
  }
}
