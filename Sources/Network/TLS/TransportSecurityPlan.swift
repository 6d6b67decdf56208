package import Logging
package import MartletEvents

/// TLS settings for listening addresses, with or without a certificate that has to be generated.
package struct TransportSecurityPlan: Hashable, Sendable {
  /// Has no certificate files when `automatic` is set.
  private let settings: TLSSettings
  package let automatic: Automatic?

  package struct Automatic: Hashable, Sendable {
    /// The host names and addresses for which the certificate is valid.
    let hosts: [String]
    let validityYears: Int
  }

  /// When `settings` name no certificate, a self-signed one is generated for `hosts`.
  package init(_ settings: TLSSettings, hosts: [String], validityYears: Int) {
    self.settings = settings
    automatic =
      settings.certificateFile.isEmpty ? Automatic(hosts: hosts, validityYears: validityYears) : nil
  }

  package var requiresClientCertificate: Bool { settings.requiresClientCertificate }

  /// Throws if a file is invalid. Generates no certificate.
  package func checkFiles() throws(TLSError) {
    guard automatic != nil else {
      _ = try ServerTLSContext(settings)
      return
    }
    let roots =
      settings.authoritiesFile.isEmpty
      ? [] : try CertificateFiles.authorities(settings.authoritiesFile)
    if !settings.revocationFile.isEmpty {
      _ = try RevocationList.read(settings.revocationFile, authorities: roots)
    }
  }

  /// Reads the files. A generated certificate is kept in `directory`. Throws `TLSError`.
  package func makeTLS(
    directory: String,
    refusal: ServerEvent = .rejectedClient,
    former: ServerTLS? = nil,
    logger: Logger
  ) throws -> ServerTLS {
    var settings = settings
    if let automatic {
      let files = try SelfSignedCertificate.ensure(
        in: directory,
        hosts: automatic.hosts,
        validityYears: automatic.validityYears
      )
      if files.isNew {
        logger.warning(
          "generated a self-signed certificate",
          metadata: ["certificate": "\(files.certificate)", "key": "\(files.key)"]
        )
      }
      settings.certificateFile = files.certificate
      settings.keyFile = files.key
    }
    return try ServerTLS(settings, refusal: refusal, former: former, logger: logger)
  }
}

extension TLSSettings {
  /// Sets the cipher suites by their names in Go, and checks them against the TLS versions.
  package mutating func useCipherSuites(named names: [String]) throws(TLSError) {
    for name in names { cipherSuites.append(try CipherSuite(named: name)) }
    try check()
  }
}
