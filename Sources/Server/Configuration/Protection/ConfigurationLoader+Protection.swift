import MartletFlags

// Gives `ProtectionRules` the settings that are not part of the configuration.
extension ConfigurationLoader {
  /// Records variables that belong to no flag, or whose flag is not read from such a variable here.
  mutating func ignore(unknown names: [String], in environment: [String: String], file: String?) {
    for name in names where name != "ETCD_UNSUPPORTED_ARCH" {
      note(name, "environment variable is unknown and ignored")
      let meaning: String =
        BitnamiVariables.flag(for: name)?.name ?? String(name.dropFirst("ETCD_".count))
      ignored.append(
        IgnoredSetting(name: name, meaning: meaning, text: environment[name] ?? "", file: file)
      )
    }
  }

  /// Call it when the flags have been applied. With `mayJoin`, a member without data may get its cluster's users.
  mutating func takeRootPassword(
    _ bitnami: BitnamiVariables,
    isInImage: Bool,
    mayJoin: Bool
  ) throws(ConfigurationError) {
    do throws(ConfigurationError) {
      configuration.rootPassword = try bitnami.rootPassword()
      let rules = ProtectionRules(configuration)
      guard rules.needsConsent(isAsked: bitnami.mentionsAccess, isInImage: isInImage),
        try !bitnami.isYes(BitnamiVariables.allowsNone)
      else { return }
      throw .invalid(
        "ETCD_ROOT_PASSWORD is empty or not set. Set it, or set ALLOW_NONE_AUTHENTICATION=yes to run "
          + "without authentication."
      )
    } catch {
      let mayHaveUsers: Bool =
        mayJoin || SavedSettings(dataDirectory: dataDirectory).hasData
        || configuration.initialClusterState == .existing || !configuration.standbyOf.isEmpty
      guard mayHaveUsers else { throw error }
      configuration.rootPasswordProblem = error.message
    }
  }
}
