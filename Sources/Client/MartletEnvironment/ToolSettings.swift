import MartletClient
import MartletCredentials
import MartletFlags

/// The values of martletctl's global flags, from variables and its configuration file.
struct ToolSettings {
  private(set) var values = FlagValues(GlobalFlags.all)
  /// The variables that are set, by the names of their flags.
  private(set) var variables: [String: String] = [:]

  /// An unknown variable with one of these in its name, such as the v2 API's `ETCDCTL_CA_FILE`, is meant for the client.
  private static let connectionWords = [
    "_CA_", "CERT", "KEY", "TLS", "SSL", "SECURE", "USER", "PASS", "ENDPOINT",
  ]

  init(environment: [String: String]) throws(ClientError) {
    let found = GlobalFlags.variables(in: environment)
    let parser = FlagParser(.pflag, flags: GlobalFlags.all) { $0.debugDescription }
    for (flag, variable, text) in found.values {
      guard parser.objection(to: text, for: flag) == nil else {
        let expected = flag.kind == .bool ? "true or false" : "a duration such as 5s"
        throw .setting("\(variable) must be \(expected)")
      }
      values.set(flag.name, text)
      variables[flag.name] = variable
    }
    for name in found.unknown where environment[name] != "" { try Self.check(unknown: name) }
    guard ["", "3"].contains(TextList.trimmed(environment["ETCDCTL_API"] ?? "")) else {
      throw .setting("ETCDCTL_API must be 3")
    }
    try readFile(environment: environment)
  }

  init(file: String) throws(ClientError) {
    guard !file.isEmpty else { throw .setting("the path of the configuration file is empty") }
    values.set("config", file)
    try readFile(environment: [:])
  }

  /// martletctl prints a warning, which a library cannot.
  private static func check(unknown name: String) throws(ClientError) {
    let flag = String(
      name.dropFirst(GlobalFlags.variablePrefix.count).lowercased().map { $0 == "_" ? "-" : $0 }
    )
    // A short name, such as the ETCDCTL_VER of installation scripts, resembles a flag by chance.
    if flag.count > 3, let nearest = NearestName.find(flag, among: GlobalFlags.all.map(\.name)) {
      let meant = FlagEnvironment.variable(for: nearest, prefix: GlobalFlags.variablePrefix)
      throw .setting("unrecognized environment variable \(name); did you mean \(meant)?")
    }
    guard connectionWords.contains(where: { "\(name)_".contains($0) }) else { return }
    throw .setting(
      "unrecognized environment variable \(name); the names are those of martletctl's global flags"
    )
  }

  private mutating func readFile(environment: [String: String]) throws(ClientError) {
    let failure: AdminConfig.Failure?
    do {
      failure = try ConfigFile.apply(environment: environment, to: &values) { $0.debugDescription }
    } catch {
      failure = error
    }
    if let failure { throw .setting(failure.description) }
    if values.isSet(ConfigFile.failureEntry) { throw .setting(values[ConfigFile.failureEntry]) }
    // A failed export must not lead to an unencrypted connection to this machine.
    if let file, values.given.map(\.name) == ["config", ConfigFile.pathEntry] {
      throw .setting(AdminConfig.Failure(file, "it contains no settings").description)
    }
  }

  /// The path of the file that was read.
  var file: String? { values.isSet(ConfigFile.pathEntry) ? values[ConfigFile.pathEntry] : nil }

  /// Names the variable or the file's entry that has set a flag.
  func origin(_ flag: String) -> String {
    variables[flag] ?? "\"\(flag)\" in \(file ?? "the defaults")"
  }

  /// Nil if it is not set.
  func timeout(_ flag: String) throws(ClientError) -> Duration? {
    guard values.isSet(flag) else { return nil }
    guard values.duration(flag) > .zero else { throw .setting("\(origin(flag)) must be positive") }
    return values.duration(flag)
  }

  func credentials() throws(ClientError) -> ClientConfiguration.Credentials? {
    if !values["auth-jwt-token"].isEmpty { return .init(token: values["auth-jwt-token"]) }
    let user = values["user"]
    let password = values["password"]
    guard !user.isEmpty else {
      guard password.isEmpty else { throw .setting("\(origin("password")) is set, but no user") }
      return nil
    }
    guard let login = GlobalFlags.login(user: user, password: password), !login.name.isEmpty else {
      throw .setting(
        "\(origin("user")) must be NAME:PASSWORD, unless the password is set separately"
      )
    }
    return .init(username: login.name, password: login.password)
  }

  func endpoints() async throws(ClientError) -> [String] {
    let domain = values["discovery-srv"]
    guard domain.isEmpty else {
      let found = try await ClientConfiguration.discoverEndpoints(
        of: domain,
        serviceName: values["discovery-srv-name"]
      )
      let secure = found.filter { $0.hasPrefix("https://") }
      let usesTLS: Bool = flagRequiringTLS != nil || values.bool("insecure-skip-tls-verify")
      if usesTLS, !secure.isEmpty { return secure }
      guard let flag = flagRequiringTLS else { return found }
      throw .setting("\(origin(flag)) requires TLS, but no SRV record of \(domain) offers it")
    }
    let endpoints = values.trimmedList("endpoints")
    guard !endpoints.isEmpty else { throw .setting("\(origin("endpoints")) lists no endpoint") }
    for endpoint in endpoints {
      guard endpoint.lowercased().hasPrefix("unix") || !endpoint.contains("@") else {
        throw .setting("\(origin("endpoints")) must not contain a user or a password")
      }
      if let flag = flagRequiringTLS, ClientConfiguration.isUnencrypted(endpoint) {
        throw .setting("\(origin(flag)) requires TLS, but the endpoint \(endpoint) is unencrypted")
      }
    }
    return endpoints
  }
}

extension ClientError {
  /// An invalid setting. The message must not quote a password or a key.
  static func setting(_ message: String) -> ClientError {
    ClientError(.invalidArgument, message, outcome: .notDone)
  }
}
