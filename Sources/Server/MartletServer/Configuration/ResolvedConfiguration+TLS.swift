import MartletMembership
package import MartletTLS

/// TLS settings for listening addresses, with or without a certificate that has to be made.
package struct TransportSecurityPlan: Hashable, Sendable {
  /// Has no certificate files when `automatic` is set.
  package var settings: TLSSettings
  package var automatic: Automatic?

  package struct Automatic: Hashable, Sendable {
    /// The host names and addresses for which the certificate is valid.
    package var hosts: [String]
    package var validityYears: Int
  }
}

extension ServerConfiguration {
  /// The TLS settings for the addresses that use TLS; nil when none does, and certificate files are
  /// then ignored, as in etcd. Checks only what can be checked without reading files.
  func transportSecurity(
    _ clientListeners: [ServerURL],
    metrics: [ServerURL]
  ) throws(ConfigurationError) -> TransportSecurityPlan? {
    let listeners = clientListeners + metrics
    let tls = clientTLS
    let settings = try clientSecuritySettings()
    try checkSelfSignedValidity()
    guard listeners.contains(where: \.isSecure) else { return nil }
    guard tls.certificateFile.isEmpty == tls.keyFile.isEmpty else {
      throw .invalid(
        "--cert-file and --key-file must be given together (found cert-file "
          + "\(tls.certificateFile.debugDescription), key-file \(tls.keyFile.debugDescription))."
      )
    }
    guard tls.hasFiles || tls.isAutomatic else {
      for url in clientListeners where url.isSecure {
        throw .invalid(
          "TLS key/cert (--cert-file, --key-file) must be provided, or made by --auto-tls, for "
            + "client url \(url)."
        )
      }
      throw .invalid(
        "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url, or made "
          + "by --auto-tls."
      )
    }
    let hosts = listeners.filter { $0.isSecure && !$0.isUnixSocket }.map(\.host)
    return TransportSecurityPlan(
      settings: settings,
      automatic: tls.hasFiles
        ? nil
        : TransportSecurityPlan.Automatic(hosts: hosts, validityYears: tls.selfSignedValidityYears)
    )
  }

  private func checkSelfSignedValidity() throws(ConfigurationError) {
    guard (1...SelfSignedCertificate.validityYearsMax).contains(clientTLS.selfSignedValidityYears)
    else {
      throw .invalid(
        "--self-signed-cert-validity must be from 1 to \(SelfSignedCertificate.validityYearsMax) "
          + "(is \(clientTLS.selfSignedValidityYears))."
      )
    }
  }

  private func clientSecuritySettings() throws(ConfigurationError) -> TLSSettings {
    let tls = clientTLS
    var settings = try transportSecuritySettings(
      TLSSettings(certificateFile: tls.certificateFile, keyFile: tls.keyFile)
    )
    // As in etcd, clients must also present certificates when an authority is given.
    settings.requiresClientCertificate = tls.requiresClientCertificate || !tls.trustedCAFile.isEmpty
    settings.authoritiesFile = tls.trustedCAFile
    settings.revocationFile = tls.revocationFile
    settings.allowedHostNames = tls.allowedClientHostNames
    settings.identifiesClients = tls.requiresClientCertificate
    return settings
  }

  /// `base` with the TLS versions and cipher suites, which are the same for clients and peers.
  func transportSecuritySettings(
    _ base: TLSSettings
  ) throws(ConfigurationError) -> TLSSettings {
    let tls = clientTLS
    var settings = base
    settings.oldestVersion = try Self.version(tls.oldestVersion, "tls-min-version") ?? .tls12
    settings.newestVersion = try Self.version(tls.newestVersion, "tls-max-version") ?? .tls13
    do {
      for name in tls.cipherSuites { settings.cipherSuites.append(try CipherSuite(named: name)) }
      try settings.check()
    } catch {
      throw .invalid("--cipher-suites, --tls-min-version, --tls-max-version: \(error).")
    }
    return settings
  }

  private static func version(
    _ text: String,
    _ flag: String
  ) throws(ConfigurationError) -> TLSProtocolVersion? {
    guard !text.isEmpty else { return nil }
    guard let version = TLSProtocolVersion(rawValue: text) else {
      throw .invalid("--\(flag): expected TLS1.2 or TLS1.3, found \(text.debugDescription).")
    }
    return version
  }
}

extension ResolvedConfiguration {
  /// Warnings for the operator about addresses whose TLS settings have no effect or are unusual.
  var transportSecurityWarnings: [String] {
    let tls = source.clientTLS
    var warnings: [String] = []
    for url in clientListeners + clientHTTPListeners where !url.isSecure {
      if !tls.certificateFile.isEmpty || !tls.keyFile.isEmpty {
        warnings.append(
          "\(url) is without TLS, though --cert-file or --key-file is given: nobody reads them for it"
        )
      }
      if tls.requiresClientCertificate {
        warnings.append("\(url) is without TLS, so --client-cert-auth has no effect there")
      }
    }
    if tls.isAutomatic, tls.hasFiles {
      warnings.append("--auto-tls is ignored because --cert-file and --key-file are given")
    }
    if security != nil, tls.requiresClientCertificate, tls.trustedCAFile.isEmpty {
      warnings.append(
        "--client-cert-auth without --trusted-ca-file: clients' certificates are verified against "
          + "this machine's own authorities"
      )
    }
    if let security, !security.settings.requiresClientCertificate,
      !tls.revocationFile.isEmpty || !tls.allowedClientHostNames.isEmpty
    {
      warnings.append(
        "--client-crl-file and --client-cert-allowed-hostname need --client-cert-auth or "
          + "--trusted-ca-file: clients are not asked for certificates"
      )
    }
    return warnings
  }
}
