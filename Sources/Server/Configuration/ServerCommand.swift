import MartletBase
package import MartletFlags

/// The action that a server command line requests.
package typealias ServerCommand = CommandOutcome<LoadedConfiguration>

extension CommandOutcome<LoadedConfiguration> {
  /// Reads the arguments (the program's own name not among them) and the environment, and the
  /// configuration file that they name. On a terminal, `--help` shows only the overview, which would otherwise scroll away.
  package init(
    arguments: [String],
    environment: [String: String],
    printsToTerminal: Bool = false,
    adapt: SavedSettings.Adapter = { _ in [] }
  ) {
    if arguments == ["version"] {
      self = .print(Self.versionText)
      return
    }
    if arguments.first == "help" {
      switch arguments.dropFirst().first {
      case nil, "help", "version": self = .print(FlagTable.overview)
      case "flags": self = .print(FlagTable.help)
      case let topic?:
        self = .fail(
          "martlet: there is no help for \(topic.debugDescription).\nSee 'martlet help flags'.",
          exitCode: 1
        )
      }
      return
    }
    do throws(ConfigurationError) {
      let line = try FlagTable.parse(arguments)
      if line.values.isSet("help") {
        self = .print(printsToTerminal ? FlagTable.overview : FlagTable.help)
      } else if line.values.isSet("version") {
        self = .print(Self.versionText)
      } else if let word = line.arguments.first {
        throw .invalid(FlagTable.objection(toArgument: word))
      } else {
        self = .serve(
          try ConfigurationLoader.load(flags: line.values, environment: environment, adapt: adapt)
        )
      }
    } catch {
      self = .fail("martlet: \(error.message)\nSee 'martlet --help'.", exitCode: error.exitCode)
    }
  }

  /// The format is for scripts: each line has a label, a colon and a version. The first line is that of etcd.
  private static var versionText: String {
    """
    etcd Version: \(Version.etcdCompatible)
    martlet Version: \(Version.martlet)
    API Version: \(Release.api)\(BuildCommit.versionSuffix)
    """
  }
}

extension ServerConfiguration {
  /// The checked configuration from a command line and an environment. Reads the file of
  /// `--config-file` when it is given.
  public init(
    arguments: [String],
    environment: [String: String] = [:]
  ) throws(ConfigurationError) {
    self = try LoadedConfiguration(arguments: arguments, environment: environment) { _ in [] }
      .configuration
  }
}

extension LoadedConfiguration {
  package init(
    arguments: [String],
    environment: [String: String],
    adapt: SavedSettings.Adapter
  ) throws(ConfigurationError) {
    let line = try FlagTable.parse(arguments)
    if let word = line.arguments.first { throw .usage(FlagTable.objection(toArgument: word)) }
    self = try ConfigurationLoader.load(flags: line.values, environment: environment, adapt: adapt)
  }
}

extension FlagTable {
  static func parse(
    _ arguments: [String]
  ) throws(ConfigurationError) -> FlagParser.Parsed {
    do {
      return try FlagParser(.go, flags: definitions).parse(arguments)
    } catch {
      let isAddress = ["port", "host"].contains(error.unknownName)
      let meant = isAddress ? "listen-client-urls" : error.suggestion
      throw .usage(error.description + (meant.map { ". Did you mean --\($0)?" } ?? ""))
    }
  }

  /// The error message for a word after the flags, where the server takes none.
  fileprivate static func objection(toArgument word: String) -> String {
    if ["put", "get", "del", "watch", "status", "member"].contains(word) {
      return "\(word.debugDescription) is not a flag. Did you mean `martletctl \(word)`?"
    }
    let reason = TypographicMark.objection(to: word).map { ": \($0)" } ?? ""
    return "\(word.debugDescription) is not a flag\(reason)."
  }
}
