package import MartletMembership

/// Decides whether a member has every protection that it was asked for. Performs no I/O.
package struct ProtectionRules {
  private let configuration: ServerConfiguration
  private let clients: ProtectedPort
  private let peers: ProtectedPort

  /// The settings without which the member would admit more, or keep or record less safely.
  private static let protections: [String] = [
    "cert-file", "auto-tls", "client-cert-auth", "trusted-ca-file", "client-crl-file",
    "client-cert-allowed-hostname", "peer-cert-file", "peer-auto-tls", "peer-client-cert-auth",
    "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname",
    "tls-min-version", "cipher-suites", "host-whitelist", "root-password", "encryption-key-file",
    "backup-key-file", "backup-url", "audit-log", "audit-reads",
  ]

  /// For a flag, another one that gives the same protection.
  private static let substitutes: [String: String] = [
    "cert-file": "auto-tls", "auto-tls": "cert-file", "client-cert-auth": "trusted-ca-file",
    "peer-cert-file": "peer-auto-tls", "peer-auto-tls": "peer-cert-file",
    "peer-client-cert-auth": "peer-trusted-ca-file", "backup-key-file": "encryption-key-file",
  ]

  /// Any value of these gives the same protection: they are switches, the member's own certificate, or have only one
  /// value besides the default.
  private static let unspecific: Set<String> = [
    "cert-file", "auto-tls", "client-cert-auth", "peer-cert-file", "peer-auto-tls",
    "peer-client-cert-auth", "tls-min-version",
  ]

  package init(_ configuration: ServerConfiguration) {
    self.configuration = configuration
    clients = ProtectedPort(clientsOf: configuration)
    peers = ProtectedPort(peersOf: configuration)
  }

  /// Throws if a TLS flag of the configuration would not apply.
  func checkPorts() throws(ConfigurationError) {
    var errors = ConfigurationErrors()
    for port in [clients, peers] {
      errors.attempt(try port.checkListeners())
      errors.attempt(try port.checkAuthority())
    }
    try errors.check()
  }

  /// Throws if one of `ignored` asks for a protection that the configuration lacks, or has with another value.
  func check(ignored: [IgnoredSetting]) throws(ConfigurationError) {
    var errors = ConfigurationErrors()
    for setting in ignored {
      guard let flag = setting.request(among: Self.protections), !isHonoured(setting, as: flag)
      else {
        continue
      }
      errors.add(
        .invalid(
          "\(setting.name) asks for protection, but would be ignored. Set "
            + "\(setting.place(of: flag)) instead, or remove it."
        )
      )
    }
    try errors.check()
  }

  /// Throws if a member that accepts its peers only with TLS would send them its data without. A list from DNS is not
  /// authenticated.
  package func check(founders: InitialCluster) throws(ConfigurationError) {
    // The members that `martlet adopt` converts still have their old URLs.
    guard configuration.managed == nil,
      configuration.initialAdvertisePeerURLs.allSatisfy({ (try? ServerURL($0))?.isSecure == true })
    else { return }
    for entry in founders.entries {
      guard let url = entry.peerURLs.first(where: { !$0.isSecure && !$0.isLocal }) else { continue }
      throw .invalid(
        "this member uses TLS with its peers, but the peer URL of \(entry.name) is \(url). Give all "
          + "members https peer URLs."
      )
    }
  }

  /// Whether the member may run without a root password only if `ALLOW_NONE_AUTHENTICATION` permits it.
  /// `isAsked` says that a variable mentions authentication. `isInImage` is for the image `martlet`, whose default
  /// listener is on the network.
  func needsConsent(isAsked: Bool, isInImage: Bool) -> Bool {
    guard configuration.managed == nil, configuration.rootPassword == nil else { return false }
    if isAsked { return !clients.admitsOnlyCertificates }
    // With an authority, `checkPorts` permits no plain listener on the network.
    return isInImage && clients.isOnNetwork && !isSet("trusted-ca-file")
  }

  private func isHonoured(_ setting: IgnoredSetting, as flag: String) -> Bool {
    if isIrrelevant(flag) { return true }
    if flag == "root-password" { return configuration.rootPassword != nil }
    guard let effective = value(of: flag) ?? Self.substitutes[flag].flatMap(value(of:)) else {
      return false
    }
    return Self.unspecific.contains(flag) || !setting.contradicts(effective)
  }

  /// Whether the member has nothing that the flag could protect.
  private func isIrrelevant(_ flag: String) -> Bool {
    if configuration.managed?.keepsOldAccess == false, SavedSettings.isReplacedByAdoption(flag) {
      return true
    }
    if flag == "tls-min-version" || flag == "cipher-suites" {
      return !["cert-file", "auto-tls", "peer-cert-file", "peer-auto-tls"].contains(where: isSet)
    }
    return flag.hasPrefix("peer-") && !peers.isOnNetwork
  }

  private func isSet(_ flag: String) -> Bool { value(of: flag) != nil }

  /// Nil if the flag is empty, or has its default.
  private func value(of flag: String) -> String? {
    FlagTable.flag(flag)?.changedText(in: configuration).flatMap { $0.isEmpty ? nil : $0 }
  }
}
