/// TLS between clients and a member. Files are read again when they change.
public struct ClientTransportSecurity: Hashable, Sendable {
  /// PEM files of the member's certificate, followed by any intermediate ones, and of its key.
  public var certificateFile = ""
  public var keyFile = ""
  /// PEM file of the authorities that sign clients' certificates. When it is set, every client must
  /// present one.
  public var trustedCAFile = ""
  /// Whether clients must present a certificate, whose common name is the user of calls without a
  /// token.
  public var requiresClientCertificate = false
  /// PEM or DER file with the revocation list for client certificates.
  public var revocationFile = ""
  /// Host names or addresses, for one of which a client's certificate must be valid. Empty: no
  /// restriction.
  public var allowedClientHostNames: [String] = []
  /// Whether the member makes a self-signed certificate when none is given. It is kept in the data
  /// directory.
  public var isAutomatic = false
  /// Years for which a self-signed certificate is valid, including the one for other members.
  public var selfSignedValidityYears = 1
  /// Cipher suites by their names in Go. Empty: the TLS library's defaults. These and the versions
  /// below also apply between members.
  public var cipherSuites: [String] = []
  /// `TLS1.2` or `TLS1.3`. Empty: the oldest or newest of these.
  public var oldestVersion = "TLS1.2"
  public var newestVersion = ""

  /// No certificate, which is the flags' default.
  public init() {}

  var hasFiles: Bool { !certificateFile.isEmpty }
}
