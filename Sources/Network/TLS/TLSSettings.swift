import NIOSSL

/// A TLS version, by its name in etcd's flags.
package enum TLSProtocolVersion: String, Comparable, Sendable {
  case tls12 = "TLS1.2"
  case tls13 = "TLS1.3"

  package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

  var version: TLSVersion { self == .tls12 ? .tlsv12 : .tlsv13 }
}

/// The TLS settings of a listening socket: the paths of its files, and the requirements for client
/// certificates.
package struct TLSSettings: Hashable, Sendable {
  /// PEM: the server's certificate first, then any intermediate ones.
  package var certificateFile: String
  /// PEM, not encrypted.
  package var keyFile: String
  /// Clients must present a valid certificate.
  package var requiresClientCertificate = false
  /// With `requiresClientCertificate`, the handshake completes without a certificate all the same. The protocol above
  /// must then restrict connections that announce no identity (see `ServerTLS.install`).
  package var admitsAnonymousClients = false
  /// PEM: the authorities that sign client certificates. Empty: the system's authorities.
  package var authoritiesFile = ""
  /// PEM or DER: the revoked certificates. Empty: none.
  package var revocationFile = ""
  /// Whether a connection is closed when its client's certificate expires. etcd keeps it open.
  package var closesExpiredConnections = false
  /// Host names or addresses of which a client's certificate must be valid for one. Empty: any.
  package var allowedHostNames: [String] = []
  /// The common name that a client's certificate must have. Empty: any.
  package var allowedCommonName = ""
  /// If a client certificate has IP addresses and no host names, one of them must be the client's
  /// address.
  package var checksAddresses = false
  /// Whether the clients are members, which get more time for a handshake.
  package var servesPeers = false
  /// Whether calls receive the common name of their client's certificate.
  package var identifiesClients = false
  package var oldestVersion = TLSProtocolVersion.tls12
  package var newestVersion = TLSProtocolVersion.tls13
  /// Empty: the library's defaults.
  package var cipherSuites: [CipherSuite] = []

  package init(certificateFile: String, keyFile: String) {
    self.certificateFile = certificateFile
    self.keyFile = keyFile
  }

  /// Checks versions and suites against each other. Throws `badVersions` or `unfitCipherSuites`.
  package func check() throws(TLSError) {
    guard oldestVersion <= newestVersion else {
      throw .badVersions(oldest: oldestVersion.rawValue, newest: newestVersion.rawValue)
    }
    guard !cipherSuites.isEmpty else { return }
    guard oldestVersion < .tls13 else {
      throw .unfitCipherSuites("cipher suites cannot be chosen when only TLS1.3 is allowed")
    }
    guard newestVersion == .tls13 || cipherSuites.contains(where: { !$0.isOfTLS13 }) else {
      throw .unfitCipherSuites(
        "none of the cipher suites can be used with TLS1.2, the maximum version"
      )
    }
  }

  /// Puts versions and suites into the library's configuration.
  func apply(to configuration: inout TLSConfiguration) {
    configuration.minimumTLSVersion = oldestVersion.version
    configuration.maximumTLSVersion = newestVersion.version
    guard !cipherSuites.isEmpty else { return }
    let older = cipherSuites.filter { !$0.isOfTLS13 }
    if older.isEmpty {
      configuration.minimumTLSVersion = .tlsv13
    } else {
      configuration.cipherSuiteValues = older.map(\.cipher)
    }
  }
}

extension SignatureAlgorithm {
  /// The signature algorithms that the peer may use in a handshake: the library's defaults, and
  /// those that only Go's TLS accepts by default.
  static let accepted: [SignatureAlgorithm] = [
    .ecdsaSecp256R1Sha256, .rsaPssRsaeSha256, .rsaPkcs1Sha256, .ed25519, .ecdsaSecp384R1Sha384,
    .rsaPssRsaeSha384, .rsaPkcs1Sha384, .ecdsaSecp521R1Sha512, .rsaPssRsaeSha512, .rsaPkcs1Sha512,
    .rsaPkcs1Sha1,
  ]
}
