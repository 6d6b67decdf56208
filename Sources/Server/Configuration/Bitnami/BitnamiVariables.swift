import MartletFiles
import MartletFlags

/// The variables that the scripts of Bitnami's image read, and etcd itself does not.
struct BitnamiVariables {
  let environment: [String: String]

  static let password: String = "ETCD_ROOT_PASSWORD"
  static let allowsNone: String = "ALLOW_NONE_AUTHENTICATION"
  static let settingPrefix: String = "ETCD_CFG_"
  private static let fileSuffix: String = "_FILE"

  /// Those that decide about authentication. They apply inside and outside an image.
  static let access: [String] = [password, allowsNone].flatMap { [$0, $0 + fileSuffix] }

  var mentionsAccess: Bool { Self.access.contains { environment[$0] != nil } }

  func rootPassword() throws(ConfigurationError) -> RootPassword? {
    if let path = text(Self.password + Self.fileSuffix) { return try RootPassword(file: path) }
    guard let text = text(Self.password) else { return nil }
    return try RootPassword(Array(text.utf8), origin: Self.password)
  }

  func isYes(_ name: String) throws(ConfigurationError) -> Bool {
    let word: String = TextList.trimmed(
      try content(ofFileIn: name + Self.fileSuffix) ?? text(name) ?? ""
    )
    return ["yes", "true", "1"].contains((EnvironmentText.unquoted(word) ?? word).lowercased())
  }

  /// The flag that a variable such as `ETCD_CFG_NAME` or `ETCD_NAME_FILE` stands for.
  static func flag(for variable: String) -> ServerFlag? {
    func flag(_ name: Substring) -> ServerFlag? {
      FlagTable.flag(String(name.lowercased().map { $0 == "_" ? "-" : $0 }))
    }
    guard variable.hasPrefix(settingPrefix) else {
      guard variable.hasSuffix(fileSuffix) else { return nil }
      return flag(variable.dropFirst("ETCD_".count).dropLast(fileSuffix.count))
    }
    let name: Substring = variable.dropFirst(settingPrefix.count)
    // These prefixes select a section of the configuration file.
    for side in ["CLIENT_", "PEER_"] where name.hasPrefix(side) {
      let key = String(name.dropFirst(side.count).lowercased().map { $0 == "_" ? "-" : $0 })
      let section: String = side.dropLast().lowercased() + "-transport-security"
      if let name = ConfigurationFile.sections[section]?[key] { return FlagTable.flag(name) }
    }
    return flag(name)
  }

  /// The value that a variable of `flag(for:)` gives its flag; nil if the variable is empty.
  func value(of variable: String) throws(ConfigurationError) -> String? {
    variable.hasPrefix(Self.settingPrefix) ? text(variable) : try content(ofFileIn: variable)
  }

  /// Throws for a request that a member without data would otherwise answer with an empty store.
  func checkRecovery() throws(ConfigurationError) {
    if try isYes("ETCD_DISASTER_RECOVERY") {
      throw .invalid(
        "ETCD_DISASTER_RECOVERY is not supported. Remove it, and set ETCD_BACKUP_URL for a continuous backup."
      )
    }
    if try isYes("ETCD_START_FROM_SNAPSHOT") {
      throw .invalid(
        "ETCD_START_FROM_SNAPSHOT is not supported. Remove it, and create the data directory with "
          + "`etcdutl snapshot restore FILE --data-dir DIR`."
      )
    }
  }

  private func text(_ name: String) -> String? {
    environment[name].flatMap { $0.isEmpty ? nil : $0 }
  }

  private func content(ofFileIn variable: String) throws(ConfigurationError) -> String? {
    guard let path = text(variable) else { return nil }
    do {
      return try EditedFile.text(of: try EditedFile.value(path))
    } catch {
      throw .invalid("\(variable): cannot read \(path): \(error).")
    }
  }
}
