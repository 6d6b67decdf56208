import MartletFiles
package import MartletFlags

/// Sets global flags from the configuration file. Flags and environment variables take precedence.
///
/// The default file must not redirect a command that says where to connect. It is therefore ignored when flags
/// configure TLS, discovery or endpoints, with one exception: endpoints that all begin with `https://` may lead to the
/// file's cluster through a gateway or tunnel. They get the file's certificate if they prove to belong to that cluster.
package enum ConfigFile {
  /// Entries of `FlagValues` that belong to no flag: the error in the default file, which only commands that connect
  /// report; and the mark that the TLS settings apply only to the cluster of the default file.
  package static let failureEntry = "config failure"
  package static let scopedEntry = "config scoped"
  /// Marks that the endpoints come from a file.
  package static let endpointsEntry = "config endpoints"
  /// The path of the file that was read.
  package static let pathEntry = "config path"

  private static let pemFlags = ["cacert", "cert", "key"]
  private static let connectionFlags =
    pemFlags + ["discovery-srv", "insecure-skip-tls-verify", "insecure-transport"]
  /// The settings of a file that lose their meaning when a flag is given.
  private static let superseded = [
    "cert": "key", "key": "cert", "user": "password", "endpoints": "discovery-srv",
  ]

  /// Throws if the file in `config` is invalid. Returns why the default file was ignored for `https://` endpoints.
  package static func apply(
    environment: [String: String],
    to values: inout FlagValues,
    quote: @escaping @Sendable (String) -> String
  ) throws(AdminConfig.Failure) -> AdminConfig.Failure? {
    if values.isSet("config") {
      guard !values["config"].isEmpty else { return nil }
      merge(try read(values["config"], quote: quote), into: &values)
      values.set(pathEntry, values["config"])
      return nil
    }
    guard !connectionFlags.contains(where: values.isSet),
      values.trimmedList("endpoints").allSatisfy({ $0.lowercased().hasPrefix("https://") })
        || !values.isSet("endpoints"),
      let path = AdminConfig.defaultPath(environment: environment), Files.exists(path)
    else { return nil }
    let isScoped = values.isSet("endpoints")
    do throws(AdminConfig.Failure) {
      let settings = try read(path, quote: quote)
      values.set(pathEntry, path)
      if !isScoped {
        merge(settings, into: &values)
      } else if settings.contains(where: { $0.name == "cacert" }) {
        merge(settings.filter { pemFlags.contains($0.name) }, into: &values)
        values.set(scopedEntry, path)
      }
    } catch {
      if isScoped { return error }
      values.set(failureEntry, error.description)
    }
    return nil
  }

  private static func merge(_ settings: [AdminConfig.Setting], into values: inout FlagValues) {
    let given = values.given.map(\.name)
    var ignored = Set(given + given.compactMap { superseded[$0] })
    if ignored.contains("user") { ignored.insert("auth-jwt-token") }
    for setting in settings where !ignored.contains(setting.name) {
      values.set(setting.name, setting.value)
      if setting.name == "endpoints" { values.set(endpointsEntry, setting.value) }
    }
  }

  /// The valid settings of a file. Relative paths are resolved against its directory.
  private static func read(
    _ path: String,
    quote: @escaping @Sendable (String) -> String
  ) throws(AdminConfig.Failure) -> [AdminConfig.Setting] {
    let config = try AdminConfig(reading: path)
    let flags = GlobalFlags.all.filter { $0.name != "config" }
    let parser = FlagParser(.pflag, flags: flags, quote: quote)
    var settings: [AdminConfig.Setting] = []
    for var setting in config.settings where !setting.value.isEmpty {
      if setting.name == AdminConfig.memberURLs { continue }
      guard let flag = flags.first(where: { $0.name == setting.name }) else {
        let nearest = NearestName.find(setting.name, among: flags.map(\.name))
        let hint = nearest.map { "; did you mean \"\($0)\"?" } ?? ""
        let reason = "\(quote(setting.name)) is not a global flag of martletctl\(hint)"
        throw AdminConfig.Failure(path, line: setting.line, reason)
      }
      if flag.kind == .bool { setting.value = setting.boolValue }
      // Strings are not checked: a message must not quote a password or a key.
      if flag.kind != .string,
        let objection = parser.objection(to: setting.value, for: flag)
      {
        let reason = "invalid value \(quote(setting.value)) for \(flag.name): \(objection)"
        throw AdminConfig.Failure(path, line: setting.line, reason)
      }
      if pemFlags.contains(flag.name), !AdminConfig.isInline(setting.value),
        !setting.value.hasPrefix("/")
      {
        setting.value = "\(Files.parent(of: path))/\(setting.value)"
      }
      settings.append(setting)
    }
    try config.checkCertificates(path: path)
    return settings
  }
}
