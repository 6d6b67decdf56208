import MartletFlags

// A variable that asks for protection either takes effect, or keeps the member from starting.
extension ConfigurationLoader {
  private static let clientProtections: [String] = [
    "cert-file", "auto-tls", "client-cert-auth", "trusted-ca-file", "client-crl-file",
    "client-cert-allowed-hostname",
  ]
  private static let protections: [String] =
    clientProtections + [
      "peer-cert-file", "peer-auto-tls", "peer-client-cert-auth", "peer-trusted-ca-file",
      "peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "encryption-key-file",
      "backup-key-file",
    ]

  private static func isOn(_ text: String?) -> Bool {
    let text: String = TextList.trimmed(text ?? "")
    let value: String = EnvironmentText.unquoted(text) ?? text
    return !value.isEmpty && GoValue.bool(value) != false
  }

  /// Call it when all sources have been taken.
  mutating func takeProtection(
    _ variables: FlagEnvironment,
    _ bitnami: BitnamiVariables,
    unused: [String],
    file: String?
  ) throws(ConfigurationError) {
    var ignored: [(variable: String, flag: String)] = unused.compactMap { name in
      BitnamiVariables.flag(for: name).map { (name, $0.name) }
    }
    if file != nil { ignored += variables.values.map { ($0.variable, $0.flag.name) } }
    for (variable, flag) in ignored
    where Self.protections.contains(flag) && Self.isOn(bitnami.environment[variable])
      && !Self.isOn(given[flag]?.text)
    {
      let place: String =
        file.map { "\(flag) in \($0)" } ?? FlagEnvironment.variable(for: flag, prefix: "ETCD_")
      throw .invalid("\(variable) asks for protection, but would be ignored. Set \(place) instead.")
    }
    try bitnami.checkRecovery(hasData: SavedSettings(dataDirectory: dataDirectory).hasData)
    configuration.rootPassword = try bitnami.rootPassword()
    guard configuration.managed == nil else { return }
    if bitnami.mentionsAccess, configuration.rootPassword == nil,
      try !bitnami.isYes(BitnamiVariables.allowsNone)
    {
      throw .invalid(
        "ETCD_ROOT_PASSWORD is empty or not set. Set it, or set ALLOW_NONE_AUTHENTICATION=yes to run "
          + "without authentication."
      )
    }
    if bitnami.mentionsAccess || bitnami.environment[BitnamiContainer.imageVariable] != nil {
      try checkImageListener()
    }
  }

  /// The default listener of the images is open to the network, and has no TLS.
  private func checkImageListener() throws(ConfigurationError) {
    guard given["listen-client-urls"]?.text == BitnamiContainer.listenURL else { return }
    for flag in Self.clientProtections where Self.isOn(given[flag]?.text) {
      guard let variable = variable(of: flag) else { continue }
      throw .invalid(
        "\(variable) does not protect \(BitnamiContainer.listenURL). Set ETCD_LISTEN_CLIENT_URLS and "
          + "ETCD_ADVERTISE_CLIENT_URLS to https URLs, or remove the variable."
      )
    }
  }
}
