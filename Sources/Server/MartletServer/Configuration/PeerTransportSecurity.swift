import MartletMembership
package import MartletTLS

/// TLS between the members of a cluster. Files are read again when they change.
public struct PeerTransportSecurity: Hashable, Sendable {
  /// PEM files of the member's certificate, followed by any intermediate ones, and of its key.
  public var certificateFile = ""
  public var keyFile = ""
  /// PEM files of the certificate and key that this member presents when it connects to others.
  /// Empty: the same as above.
  public var clientCertificateFile = ""
  public var clientKeyFile = ""
  /// PEM file of the authorities that sign members' certificates. When it is set, every member must
  /// present one.
  public var trustedCAFile = ""
  /// Whether members must present a certificate when they connect.
  public var requiresClientCertificate = false
  /// PEM or DER file with the revocation list for members' certificates.
  public var revocationFile = ""
  /// The common name that other members' certificates must have, whoever connects; several are
  /// separated by commas. Empty: no restriction.
  public var allowedCommonName = ""
  /// Host names or addresses, for one of which other members' certificates must be valid. Empty: no
  /// restriction.
  public var allowedHostNames: [String] = []
  /// Whether to skip the check that a connecting member's address is one of those in its
  /// certificate.
  public var skipsAddressCheck = false
  /// Whether the member makes a self-signed certificate when none is given. It is kept in the data
  /// directory. Other members' certificates are then not verified.
  public var isAutomatic = false

  /// No certificate, which is the flags' default.
  public init() {}

  var hasFiles: Bool { !certificateFile.isEmpty }
}

/// TLS settings for connections that other members make to this one, and for those that it makes.
package struct PeerSecurityPlan: Hashable, Sendable {
  package var listening: TransportSecurityPlan
  package var dialing: ClientTLSSettings
}

extension ServerConfiguration {
  /// The TLS settings for connections between members; nil when no certificate is given and none is
  /// to be made. Checks only what can be checked without reading files.
  func peerSecurity(_ listeners: [ServerURL]) throws(ConfigurationError) -> PeerSecurityPlan? {
    let tls = peerTLS
    guard tls.certificateFile.isEmpty == tls.keyFile.isEmpty else {
      throw .invalid(
        "--peer-cert-file and --peer-key-file must be given together (found peer-cert-file "
          + "\(tls.certificateFile.debugDescription), peer-key-file "
          + "\(tls.keyFile.debugDescription))."
      )
    }
    guard tls.clientCertificateFile.isEmpty == tls.clientKeyFile.isEmpty else {
      throw .invalid("--peer-client-cert-file and --peer-client-key-file must be given together.")
    }
    guard tls.hasFiles || tls.isAutomatic else {
      for url in listeners where url.isSecure {
        throw .invalid(
          "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided, or made by "
            + "--peer-auto-tls, for peer url \(url)."
        )
      }
      return nil
    }
    var settings = try transportSecuritySettings(
      TLSSettings(certificateFile: tls.certificateFile, keyFile: tls.keyFile)
    )
    // As in etcd, members must also present certificates when an authority is given.
    settings.requiresClientCertificate = tls.requiresClientCertificate || !tls.trustedCAFile.isEmpty
    settings.authoritiesFile = tls.trustedCAFile
    settings.revocationFile = tls.revocationFile
    settings.allowedHostNames = tls.allowedHostNames
    settings.allowedCommonName = tls.allowedCommonName
    settings.checksAddresses = !tls.skipsAddressCheck
    let hosts = listeners.filter { $0.isSecure && !$0.isUnixSocket }.map(\.host)
    var dialing = ClientTLSSettings()
    dialing.authoritiesFile = tls.trustedCAFile
    dialing.allowedCommonName = tls.allowedCommonName
    dialing.allowedHostNames = tls.allowedHostNames
    let hasOwn = !tls.clientCertificateFile.isEmpty
    dialing.certificateFile = hasOwn ? tls.clientCertificateFile : tls.certificateFile
    dialing.keyFile = hasOwn ? tls.clientKeyFile : tls.keyFile
    // There is no authority to verify certificates that members make for themselves.
    dialing.skipsVerification = !tls.hasFiles
    return PeerSecurityPlan(
      listening: TransportSecurityPlan(
        settings: settings,
        automatic: tls.hasFiles
          ? nil
          : TransportSecurityPlan.Automatic(
            hosts: hosts,
            validityYears: clientTLS.selfSignedValidityYears
          )
      ),
      dialing: dialing
    )
  }
}
