package import Logging
package import MartletEvents
import MartletFlags

/// A message for the log about a setting that is ignored, deprecated or changed. It is written once
/// the log is open.
package struct ConfigurationNotice: Hashable, Sendable {
  package let level: Logger.Level
  package let message: String
  /// What to make of a message that is in etcd's words.
  package let meaning: String?
  /// The flag, variable or key that it is about.
  package let setting: String

  package init(message: String, setting: String) {
    self.level = .warning
    self.message = message
    meaning = nil
    self.setting = setting
  }

  package init(_ event: ServerEvent, setting: String) {
    level = event.level
    message = event.text
    meaning = event.meaning
    self.setting = setting
  }

  package func log(to logger: Logger) {
    var fields: Logger.Metadata = ["setting": "\(setting)"]
    if let meaning { fields["meaning"] = "\(meaning)" }
    logger.log(level: level, "\(message)", metadata: fields)
  }
}

/// A configuration, and the notices about the settings that it was made from.
package struct LoadedConfiguration: Sendable {
  package var configuration: ServerConfiguration
  /// Without duplicates.
  package var notices: [ConfigurationNotice]
}

/// Makes a configuration from flags, environment variables and a file. A flag takes precedence over
/// a variable, and a variable over the default. When there is a file, flags and variables are
/// ignored.
struct ConfigurationLoader {
  private enum Source {
    case flag
    case variable
    /// Lines are counted from 1.
    case file(String, line: Int?)
  }

  var configuration = ServerConfiguration()
  private var notices: [ConfigurationNotice] = []
  private var given: [String: (text: String, source: Source)] = [:]

  /// Reads everything and checks it.
  static func load(
    flags: CommandLineFlags,
    environment: [String: String]
  ) throws(ConfigurationError) -> LoadedConfiguration {
    var loader = ConfigurationLoader()
    let environment = EnvironmentText.cleaned(environment)
    let path =
      flags.values.last { $0.flag.name == "config-file" }?.text
      ?? environment["ETCD_CONFIG_FILE"] ?? ""
    if path.isEmpty {
      loader.take(flags)
      loader.take(environment)
    } else {
      try loader.takeFile(path, flags, environment)
    }
    try loader.applyAll()
    try loader.fillIn()
    try loader.configuration.validate()
    return LoadedConfiguration(configuration: loader.configuration, notices: loader.notices)
  }

  private mutating func take(_ flags: CommandLineFlags) {
    for (flag, text) in flags.values { given[flag.name] = (text, .flag) }
  }

  private mutating func take(_ environment: [String: String]) {
    for flag in FlagTable.all {
      guard let text = environment[flag.environmentName], !text.isEmpty else { continue }
      if given[flag.name] != nil {
        note(flag.environmentName, "variable is overruled by the flag of the same name")
      } else {
        given[flag.name] = (take(flag, text), .variable)
      }
    }
    let known = Set(FlagTable.all.map(\.environmentName))
    for name in environment.keys.sorted() where name.hasPrefix("ETCD_") && !known.contains(name) {
      guard name != "ETCD_UNSUPPORTED_ARCH" else { continue }
      note(name, "variable is unknown and ignored")
    }
  }

  /// Removes white space and quotation marks around a variable's value, which some programs leave
  /// there when they load variables from a file. Quotation marks stay, with a notice, where the
  /// flag takes any text. Credentials are not changed at all.
  private mutating func take(_ flag: ServerFlag, _ text: String) -> String {
    if flag.isSecret { return text }
    let text = TextList.trimmed(text)
    guard let inner = EnvironmentText.unquoted(text) else { return text }
    guard case .text = flag.kind else { return inner }
    note(
      flag.environmentName,
      "variable has quotation marks around its value, which are taken for a part of it"
    )
    return text
  }

  private mutating func takeFile(
    _ path: String,
    _ flags: CommandLineFlags,
    _ environment: [String: String]
  ) throws(ConfigurationError) {
    let content = try ConfigurationFile.read(path: path)
    for (flag, text, line) in content.values { given[flag.name] = (text, .file(path, line: line)) }
    for key in content.overruledKeys {
      note(key, "key of the configuration file is repeated; the last one counts")
    }
    for key in content.unknownKeys {
      let hint = NearestName.hint(for: key, among: FlagTable.names)
      note(key, "key of the configuration file is unknown and ignored.\(hint)")
    }
    for (flag, _) in flags.values where flag.name != "config-file" {
      note("--\(flag.name)", "flag is ignored because there is a configuration file")
    }
    for flag in FlagTable.all where flag.name != "config-file" {
      guard let text = environment[flag.environmentName], !text.isEmpty else { continue }
      note(flag.environmentName, "variable is ignored because there is a configuration file")
    }
  }

  /// Applies deprecated names first, so that the value of a current name takes precedence.
  private mutating func applyAll() throws(ConfigurationError) {
    let old = FlagTable.renamed + FlagTable.gone
    let current = FlagTable.all.filter { $0.group != .old }
    for flag in old + current {
      guard let (text, source) = given[flag.name] else { continue }
      try apply(flag, text, source)
    }
  }

  private mutating func apply(
    _ flag: ServerFlag,
    _ text: String,
    _ source: Source
  ) throws(ConfigurationError) {
    var target = flag
    var setting = "--\(flag.name)"
    var isFile = false
    switch source {
    case .flag: break
    case .variable: setting = flag.environmentName
    case .file:
      setting = flag.name
      isFile = true
    }
    switch flag.effect {
    case .works: break
    case .acceptedWithoutEffect, .needless: noteWithoutEffect(flag, text, setting)
    case .renamed(let name):
      if let newer = FlagTable.flag(name), !flag.isGate {
        target = newer
        note(setting, "setting is deprecated, use --\(name)")
        if given[name] == nil { noteWithoutEffect(newer, text, "--\(name)") }
      } else {
        note(setting, "setting is deprecated. \(flag.help)")
      }
    case .gone(let why):
      note(ConfigurationNotice(.obsolete(flag: flag.name, reason: why), setting: setting))
    }
    // An empty value is accepted where it is the flag's default, even if its kind does not allow
    // it, as for a duration.
    if text.isEmpty, flag.defaultText.isEmpty { return }
    do throws(ServerFlag.Mismatch) {
      if !flag.isSecret, let objection = TypographicMark.objection(to: text) {
        throw ServerFlag.Mismatch(objection)
      }
      try target.apply(text, to: &configuration, allowsNanoseconds: isFile)
    } catch {
      let shown = text.count > 200 ? text.prefix(200) + "..." : text[...]
      var expected = error.expected
      if case .gone(let why) = flag.effect { expected += " (\(why))" }
      let message = "\(setting): \(expected), found \(String(shown).debugDescription)."
      switch source {
      case .flag: throw .usage(message)
      case .variable: throw .invalid(message)
      case .file(let path, let line):
        throw .file("\(ConfigurationFile.place(path, line: line)): \(message)")
      }
    }
  }

  private mutating func noteWithoutEffect(_ flag: ServerFlag, _ text: String, _ setting: String) {
    guard text != flag.defaultText else { return }
    switch flag.effect {
    case .acceptedWithoutEffect: note(setting, "setting has no effect yet")
    case .needless(let event): note(ConfigurationNotice(event, setting: setting))
    case .works, .renamed, .gone: break
    }
  }

  /// Derives settings from those that were given, and checks settings that depend on each other.
  private mutating func fillIn() throws(ConfigurationError) {
    adjustNumbers()
    try checkAdvertisedURLs()
    try checkBootstrap()
    if given["initial-cluster"] == nil,
      configuration.name != "default" || given["initial-advertise-peer-urls"] != nil
    {
      configuration.initialCluster = configuration.initialAdvertisePeerURLs
        .map { "\(configuration.name)=\($0)" }.joined(separator: ",")
    }
    for (gate, why) in FeatureGates.withoutEffect(configuration.featureGates) {
      note("--feature-gates", "gate \(gate) has no effect: \(why)")
    }
    if configuration.enableLogRotation {
      let rotation = try LogRotation(json: configuration.logRotationJSON)
      if rotation.wantsCompression {
        note(
          "--log-rotation-config-json",
          "compress has no effect: files put aside stay as they are"
        )
      }
      for key in rotation.unknownKeys {
        note("--log-rotation-config-json", "there is no \(key.debugDescription), which is ignored")
      }
    }
    if !["basic", "extensive"].contains(configuration.metrics) {
      note("--metrics", "value is neither basic nor extensive, and taken for basic")
    }
    if configuration.maxRequestBytes > ServerConfiguration.Bound.requestBytesRecommendedMax {
      note("--max-request-bytes", "requests of more than 10 MiB slow every member down")
    }
  }

  /// Requires `--advertise-client-urls` with `--listen-client-urls`, so that clients learn
  /// addresses that they can reach. As in etcd, a configuration file may leave it out: clients are
  /// then given the default.
  private mutating func checkAdvertisedURLs() throws(ConfigurationError) {
    guard let (_, source) = given["listen-client-urls"], given["advertise-client-urls"] == nil
    else {
      return
    }
    guard case .file = source else {
      throw .invalid(
        "--advertise-client-urls is needed when --listen-client-urls is set: a member that "
          + "listens on chosen addresses must say which ones clients can reach."
      )
    }
    guard configuration.listenClientURLs != configuration.advertiseClientURLs else { return }
    let told = configuration.advertiseClientURLs.joined(separator: ",")
    note("advertise-client-urls", "key is missing, so clients are told to come to \(told)")
  }

  /// Checks that the founders are named in one way only.
  private func checkBootstrap() throws(ConfigurationError) {
    let ways = ["initial-cluster", "discovery", "discovery-endpoints", "discovery-srv"]
    let found = ways.filter { given[$0].map { !$0.text.isEmpty } ?? false }
    guard found.count < 2 else {
      throw .invalid(
        "multiple discovery or bootstrap configuration flags are set ("
          + found.map { "--\($0)" }.joined(separator: ", ") + "). Choose one of "
          + ways.map { "--\($0)" }.joined(separator: ", ") + "."
      )
    }
  }

  mutating func note(_ setting: String, _ message: String) {
    note(ConfigurationNotice(message: message, setting: setting))
  }

  private mutating func note(_ notice: ConfigurationNotice) {
    if !notices.contains(notice) { notices.append(notice) }
  }
}

extension ServerFlag {
  fileprivate var isGate: Bool {
    if case .gate = kind { true } else { false }
  }

  /// Whether the value is a credential, which is taken exactly as it was given.
  fileprivate var isSecret: Bool { name == "discovery-password" || name == "discovery-user" }
}
