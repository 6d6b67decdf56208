package import Logging
import MartletBase
package import MartletEvents
package import MartletFlags

/// A message for the log about a setting that is ignored, deprecated or changed. It is written once
/// the log is open.
package struct ConfigurationNotice: Hashable, Sendable {
  package let level: Logger.Level
  package let message: String
  /// An explanation of a message that uses etcd's wording.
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
  /// The settings of a managed member, if they differ from its file. They are saved once they have proved to work.
  package var changedSettings: SavedSettings?
  /// Whether any setting of the log was given, even with its default value.
  package var hasLogSettings: Bool
}

extension LoadedConfiguration {
  /// `settings` are those of a managed member, and need not have been saved yet.
  package init(
    flags: FlagValues,
    environment: [String: String],
    settings: SavedSettings?
  ) throws(ConfigurationError) {
    self = try ConfigurationLoader.load(
      flags: flags,
      environment: environment,
      settings: settings,
      hasOwnLayout: true
    )
  }
}

/// Makes a configuration from flags, environment variables and a file. A flag takes precedence over
/// a variable, and a variable over the default. When there is a file, flags and variables are
/// ignored, except for a data directory that it lacks. The settings that a managed member has saved come just before the defaults.
struct ConfigurationLoader {
  enum Source {
    case flag
    case variable(String)
    /// Lines are counted from 1.
    case file(String, line: Int?)
  }

  var configuration = ServerConfiguration()
  private var isInImage: Bool = false
  private var notices: [ConfigurationNotice] = []
  var given: [String: (text: String, source: Source)] = [:]
  var ignored: [IgnoredSetting] = []

  /// Reads everything and checks it. With `hasOwnLayout`, the paths and addresses of Bitnami's image never apply.
  static func load(
    flags: FlagValues,
    environment: [String: String],
    settings: SavedSettings? = nil,
    hasOwnLayout: Bool = false,
    adapt: SavedSettings.Adapter = { _ in [] }
  ) throws(ConfigurationError) -> LoadedConfiguration {
    var loader = ConfigurationLoader()
    let environment = EnvironmentText.cleaned(environment)
    let variables = FlagEnvironment(environment, prefix: "ETCD_", flags: FlagTable.definitions)
    loader.isInImage = environment[BitnamiContainer.imageVariable] == "martlet"
    let bitnami = BitnamiVariables(environment: environment)
    let container: BitnamiContainer? = hasOwnLayout ? nil : BitnamiContainer(bitnami)
    var file = flags.isSet("config-file") ? flags["config-file"] : environment["ETCD_CONFIG_FILE"]
    if file?.isEmpty != false { file = container == nil ? nil : loader.findBitnamiFile(flags) }
    if let file {
      try loader.takeFile(file, flags, variables)
    } else {
      loader.take(flags, variables)
    }
    var unused: [String] = variables.unknown.filter { !BitnamiVariables.access.contains($0) }
    if let container {
      unused = try loader.take(unused, from: bitnami, hasFile: file != nil)
      try loader.chooseDirectory(in: container)
    }
    loader.ignore(unknown: unused, in: environment, file: file)
    var chosen = Set(loader.given.keys)
    var changed: SavedSettings?
    if let settings {
      try loader.take(settings)
      chosen.formUnion(settings.values.keys)
    } else if let saved = try SavedSettings.read(dataDirectory: loader.dataDirectory) {
      try saved.checkData()
      var adapted = saved
      loader.notices += adapt(&adapted)
      adapted = try adapted.adopting(SetupFlags.savedForm(of: loader.given.mapValues(\.text)))
      if adapted.afterStart.values != saved.values { changed = adapted.afterStart }
      try loader.take(adapted)
      chosen.formUnion(adapted.values.keys)
    } else if let container {
      try loader.fillInAddresses(of: container, bitnami, hasFile: file != nil)
    }
    if !SavedSettings(dataDirectory: loader.dataDirectory).hasData { try bitnami.checkRecovery() }
    var errors: ConfigurationErrors = loader.applyAll()
    errors.attempt(
      try loader.takeRootPassword(
        bitnami,
        isInImage: loader.isInImage && !hasOwnLayout,
        mayJoin: hasOwnLayout && settings == nil
      )
    )
    errors.attempt(try ProtectionRules(loader.configuration).check(ignored: loader.ignored))
    errors.attempt(try loader.fillIn())
    loader.configuration.noteRestatedDefaults(among: chosen)
    errors.attempt(try loader.configuration.validate())
    try errors.check()
    return LoadedConfiguration(
      configuration: loader.configuration,
      notices: loader.notices,
      changedSettings: changed,
      hasLogSettings: chosen.contains { $0.hasPrefix("log") || $0 == "debug" }
    )
  }

  private mutating func take(_ flags: FlagValues, _ variables: FlagEnvironment) {
    for (name, text) in flags.given {
      let isList = SetupFlags.repeatable.contains(name)
      given[name] = (isList ? flags.trimmedList(name).joined(separator: ",") : text, .flag)
    }
    for (definition, variable, text) in variables.values {
      if let flag = FlagTable.flag(definition.name) { take(text, for: flag, from: variable) }
    }
  }

  mutating func take(_ text: String, for flag: ServerFlag, from variable: String) {
    if case .flag? = given[flag.name]?.source {
      note(variable, "environment variable is overridden by the command-line flag")
    } else {
      given[flag.name] = (cleaned(text, for: flag, from: variable), .variable(variable))
    }
  }

  /// Removes white space and quotation marks around a variable's value, which some programs leave
  /// there when they load variables from a file. Quotation marks stay, with a notice, where the
  /// flag takes any text. Credentials are not changed at all.
  private mutating func cleaned(
    _ text: String,
    for flag: ServerFlag,
    from variable: String
  ) -> String {
    if flag.isSecret { return text }
    let text = TextList.trimmed(text)
    guard let inner = EnvironmentText.unquoted(text) else { return text }
    guard case .text = flag.kind else { return inner }
    note(variable, "quotation marks around the environment variable's value are part of the value")
    return text
  }

  private mutating func takeFile(
    _ path: String,
    _ flags: FlagValues,
    _ variables: FlagEnvironment
  ) throws(ConfigurationError) {
    let content = try ConfigurationFile.read(path: path)
    for (flag, text, line) in content.values { given[flag.name] = (text, .file(path, line: line)) }
    for key in content.overruledKeys {
      note(key, "configuration file key is repeated; the last value is used")
    }
    for key in content.unknownKeys {
      let hint = NearestName.hint(for: key, among: FlagTable.names)
      note(key, "configuration file key is unknown and ignored.\(hint)")
    }
    ignored += content.ignored
    // Otherwise the data would be in the working directory, and not on the volume that was meant for it.
    let usesNamedDirectory: Bool =
      given["data-dir"] == nil && !SavedSettings(dataDirectory: dataDirectory).hasData
    let exempt: [String] = ["config-file"] + (usesNamedDirectory ? ["data-dir"] : [])
    if usesNamedDirectory, flags.isSet("data-dir") {
      given["data-dir"] = (flags["data-dir"], .flag)
    }
    for (name, text) in flags.given where !exempt.contains(name) {
      note("--\(name)", "flag is ignored because a configuration file is used")
      ignored.append(IgnoredSetting(name: "--\(name)", meaning: name, text: text, file: path))
    }
    for (flag, variable, text) in variables.values where flag.name != "config-file" {
      // Bitnami's scripts write this variable into their file.
      if flag.name == "initial-cluster", path == BitnamiContainer.configurationFile {
        given[flag.name] = (text, .variable(variable))
      } else if exempt.contains(flag.name), let known = FlagTable.flag(flag.name) {
        take(text, for: known, from: variable)
      } else {
        note(variable, "environment variable is ignored because a configuration file is used")
        ignored.append(IgnoredSetting(name: variable, meaning: flag.name, text: text, file: path))
      }
    }
  }

  /// The variable that a flag's value comes from.
  func variable(of flag: String) -> String? {
    if case .variable(let name)? = given[flag]?.source { name } else { nil }
  }

  var dataDirectory: String {
    let path = given["data-dir"]?.text ?? ""
    return path.isEmpty ? "\(given["name"]?.text ?? configuration.name).etcd" : path
  }

  /// The container image `martlet` sets these variables for a member without TLS. They must neither keep a managed
  /// member from starting nor give it a plain listener.
  private mutating func dropImageDefaults() {
    let defaults = [
      "listen-client-urls": "http://0.0.0.0:2379", "advertise-client-urls": "http://localhost:2379",
    ]
    let found: [String] = defaults.keys.filter { name in
      guard let value = given[name], case .variable = value.source else { return false }
      return value.text == defaults[name]
    }
    // Outside the image, a plain listener alone is the operator's choice.
    guard isInImage || found.contains("advertise-client-urls") else { return }
    for name in found { given[name] = nil }
  }

  /// An adopted member may still be started with its usual command.
  private mutating func dropOldAccess() {
    let names: [String] = given.keys.filter(SavedSettings.isReplacedByAdoption).sorted()
    guard !names.isEmpty else { return }
    for name in names { given[name] = nil }
    note(
      names.map { "--\($0)" }.joined(separator: ", "),
      "settings are ignored because the member is managed, and can be removed"
    )
  }

  private mutating func take(_ settings: SavedSettings) throws(ConfigurationError) {
    let keepsOldAccess: Bool? = settings.adoptionStage?.keepsOldAccess
    if keepsOldAccess == nil { dropImageDefaults() }
    if keepsOldAccess == false { dropOldAccess() }
    for (name, value) in given.sorted(by: { $0.key < $1.key }) where keepsOldAccess != true {
      let isRenamed = name == "name" && value.text != settings.values[name]
      guard SetupFlags.derived.contains(name) || isRenamed else { continue }
      let setting = if case .variable(let variable) = value.source { variable } else { "--\(name)" }
      throw .invalid(
        "\(setting) cannot be set for a member of `martlet init` or `martlet join`, which has its "
          + "name, addresses and certificates from \(settings.path)."
      )
    }
    configuration.managed = try settings.managed()
    for (name, text) in try settings.serverFlags() where given[name] == nil {
      given[name] = (text, .file(settings.path, line: nil))
    }
  }

  /// Applies deprecated names first, so that the value of a current name takes precedence.
  private mutating func applyAll() -> ConfigurationErrors {
    var errors = ConfigurationErrors()
    for flag in FlagTable.deprecated + FlagTable.current {
      guard let (text, source) = given[flag.name] else { continue }
      errors.attempt(try apply(flag, text, source))
    }
    return errors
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
    case .variable(let name): setting = name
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
        note(setting, "setting is deprecated. \(flag.definition.help)")
      }
    case .gone(let why):
      note(ConfigurationNotice(.obsolete(flag: flag.name, reason: why), setting: setting))
    }
    // An empty value is accepted where it is the flag's default, even if its kind does not allow
    // it, as for a duration.
    if text.isEmpty, flag.defaultText.isEmpty { return }
    // The error about a file of that name would print the key.
    guard !text.contains("PRIVATE KEY-----") else {
      throw .invalid("\(setting): expected the path of a file, found a private key itself.")
    }
    do throws(ServerFlag.Mismatch) {
      if !flag.isSecret, let objection = TypographicMark.objection(to: text) {
        throw ServerFlag.Mismatch(objection)
      }
      try target.apply(text, to: &configuration, allowsNanoseconds: isFile)
    } catch {
      let masked: String = URLCredentials.masked(text)
      let shown = masked.count > 200 ? masked.prefix(200) + "..." : masked[...]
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
    case .acceptedWithoutEffect: note(setting, "setting has no effect")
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
          "compress has no effect: rotated files are not compressed"
        )
      }
      for key in rotation.unknownKeys {
        note("--log-rotation-config-json", "unknown key \(key.debugDescription) is ignored")
      }
    }
    if !["basic", "extensive"].contains(configuration.metrics) {
      note("--metrics", "value is neither basic nor extensive; basic is used")
    }
    if configuration.maxRequestBytes > ServerConfiguration.Bound.requestBytesRecommendedMax {
      note("--max-request-bytes", "requests larger than 10 MiB slow down all members")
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
        "--advertise-client-urls is required when --listen-client-urls is set, so that clients "
          + "learn addresses that they can reach."
      )
    }
    guard configuration.listenClientURLs != configuration.advertiseClientURLs else { return }
    let advertised = configuration.advertiseClientURLs.joined(separator: ",")
    note("advertise-client-urls", "key is missing; \(advertised) is advertised to clients")
  }

  /// Checks that the initial members are named in one way only.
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
