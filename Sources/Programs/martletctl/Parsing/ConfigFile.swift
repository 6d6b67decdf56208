import MartletCredentials
import MartletFiles
import MartletFlags

/// Sets global flags from the configuration file. Flags and environment variables take precedence.
///
/// The default file must not redirect a command that says where to connect. It is therefore ignored when flags
/// configure TLS, discovery or endpoints, with one exception: endpoints that all begin with `https://` may lead to the
/// file's cluster through a gateway or tunnel. They get the file's certificate if they prove to belong to that cluster.
enum ConfigFile {
  /// Entries of `FlagValues` that belong to no flag: the error in the default file, which only commands that connect
  /// report; and the mark that the TLS settings apply only to the cluster of the default file.
  static let failureEntry = "config failure"
  static let scopedEntry = "config scoped"
  /// Marks that the endpoints come from a file.
  static let endpointsEntry = "config endpoints"
  /// The path of the file that was read.
  static let pathEntry = "config path"

  private static let pemFlags = ["cacert", "cert", "key"]
  private static let connectionFlags =
    pemFlags + ["discovery-srv", "insecure-skip-tls-verify", "insecure-transport"]
  /// The settings of a file that lose their meaning when a flag is given.
  private static let superseded = [
    "cert": "key", "key": "cert", "user": "password", "endpoints": "discovery-srv",
  ]

  static func apply(environment: [String: String], to values: inout FlagValues) throws {
    if values.isSet("config") {
      guard !values["config"].isEmpty else { return }
      do throws(AdminConfig.Failure) {
        merge(try read(values["config"]), into: &values)
        values.set(pathEntry, values["config"])
      } catch {
        throw Failure.badArguments(error.description)
      }
      return
    }
    guard !connectionFlags.contains(where: values.isSet),
      values.trimmedList("endpoints").allSatisfy({ $0.lowercased().hasPrefix("https://") })
        || !values.isSet("endpoints"),
      let path = AdminConfig.defaultPath(environment: environment), Files.exists(path)
    else { return }
    let isScoped = values.isSet("endpoints")
    do throws(AdminConfig.Failure) {
      let settings = try read(path)
      values.set(pathEntry, path)
      if !isScoped {
        merge(settings, into: &values)
      } else if settings.contains(where: { $0.name == "cacert" }) {
        merge(settings.filter { pemFlags.contains($0.name) }, into: &values)
        values.set(scopedEntry, path)
      }
    } catch {
      if isScoped {
        Streams.warn("Warning: ignoring \(error)")
      } else {
        values.set(failureEntry, error.description)
      }
    }
  }

  private static func merge(_ settings: [AdminConfig.Setting], into values: inout FlagValues) {
    let given = values.given.map(\.name)
    let ignored = Set(given + given.compactMap { superseded[$0] })
    for setting in settings where !ignored.contains(setting.name) {
      values.set(setting.name, setting.value)
      if setting.name == "endpoints" { values.set(endpointsEntry, setting.value) }
    }
  }

  /// The valid settings of a file. Relative paths are resolved against its directory.
  private static func read(_ path: String) throws(AdminConfig.Failure) -> [AdminConfig.Setting] {
    let config = try AdminConfig(reading: path)
    let flags = GlobalFlags.all.filter { $0.name != "config" }
    var settings: [AdminConfig.Setting] = []
    for var setting in config.settings where !setting.value.isEmpty {
      if setting.name == AdminConfig.memberURLs { continue }
      guard let flag = flags.first(where: { $0.name == setting.name }) else {
        let nearest = NearestName.find(setting.name, among: flags.map(\.name))
        let hint = nearest.map { "; did you mean \"\($0)\"?" } ?? ""
        let reason = "\(GoText.quoted(setting.name)) is not a global flag of martletctl\(hint)"
        throw AdminConfig.Failure(path, line: setting.line, reason)
      }
      if flag.kind == .bool { setting.value = setting.boolValue }
      // Strings are not checked: a message must not quote a password or a key.
      if flag.kind != .string,
        let objection = CommandLineParser.parser(for: flags).objection(to: setting.value, for: flag)
      {
        let reason = "invalid value \(GoText.quoted(setting.value)) for \(flag.name): \(objection)"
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
