import MartletFlags
import MartletMembership

// A member does not start without a protection that a variable asks for.
extension ConfigurationLoader {
  private static let clientProtections: [String] = [
    "cert-file", "auto-tls", "client-cert-auth", "trusted-ca-file", "client-crl-file",
    "client-cert-allowed-hostname",
  ]
  private static let protections: [String] =
    clientProtections + [
      "peer-cert-file", "peer-auto-tls", "peer-client-cert-auth", "peer-trusted-ca-file",
      "peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "encryption-key-file",
      "backup-key-file", "backup-url",
    ]

  /// For a flag, another one that gives the same protection.
  private static let substitutes: [String: String] = [
    "cert-file": "auto-tls", "auto-tls": "cert-file", "client-cert-auth": "trusted-ca-file",
    "peer-cert-file": "peer-auto-tls", "peer-auto-tls": "peer-cert-file",
    "peer-client-cert-auth": "peer-trusted-ca-file", "backup-key-file": "encryption-key-file",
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
      && !hasProtection(of: flag)
    {
      let place: String =
        file.map { "\(flag) in \($0)" } ?? FlagEnvironment.variable(for: flag, prefix: "ETCD_")
      throw .invalid("\(variable) asks for protection, but would be ignored. Set \(place) instead.")
    }
    if !SavedSettings(dataDirectory: dataDirectory).hasData { try bitnami.checkRecovery() }
    guard configuration.managed == nil else { return }
    if bitnami.mentionsAccess || bitnami.environment[BitnamiContainer.imageVariable] != nil {
      try checkImageListener()
    }
  }

  /// Call it when all sources have been taken. With `mayJoin`, a member without data may get its cluster's users.
  mutating func takeRootPassword(
    _ bitnami: BitnamiVariables,
    mayJoin: Bool
  ) throws(ConfigurationError) {
    do throws(ConfigurationError) {
      configuration.rootPassword = try bitnami.rootPassword()
      guard bitnami.mentionsAccess, configuration.rootPassword == nil, configuration.managed == nil,
        try !bitnami.isYes(BitnamiVariables.allowsNone)
      else { return }
      guard requiresClientCertificates else {
        throw .invalid(
          "ETCD_ROOT_PASSWORD is empty or not set. Set it, or set ALLOW_NONE_AUTHENTICATION=yes to run "
            + "without authentication."
        )
      }
      note(BitnamiVariables.password, "there is no root password, but clients need a certificate")
    } catch {
      let mayHaveUsers: Bool =
        mayJoin || SavedSettings(dataDirectory: dataDirectory).hasData
        || given["initial-cluster-state"]?.text == "existing"
        || Self.isOn(given["standby-of"]?.text)
      guard mayHaveUsers else { throw error }
      configuration.rootPasswordProblem = error.message
    }
  }

  private func hasProtection(of flag: String) -> Bool {
    if Self.isOn(given[flag]?.text) { return true }
    if let other = Self.substitutes[flag], Self.isOn(given[other]?.text) { return true }
    if configuration.managed?.keepsOldAccess == false, SavedSettings.isReplacedByAdoption(flag) {
      return true
    }
    // No other machine reaches such a peer port, or the default one.
    return flag.hasPrefix("peer-")
      && urls(of: "listen-peer-urls").allSatisfy {
        $0.isUnixSocket || (try? MemberAddress($0.host))?.isLoopback == true
      }
  }

  private var requiresClientCertificates: Bool {
    let main: [ServerURL] = urls(of: "listen-client-urls")
    return Self.isOn(given["trusted-ca-file"]?.text) && Self.isOn(given["cert-file"]?.text)
      && !main.isEmpty && (main + urls(of: "listen-client-http-urls")).allSatisfy(\.isSecure)
  }

  /// Omits invalid URLs, which fail the start later.
  private func urls(of flag: String) -> [ServerURL] {
    TextList.items(given[flag]?.text ?? "").compactMap { try? ServerURL($0) }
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
