extension FlagTable {
  static let security: [ServerFlag] = [
    ServerFlag(
      "encryption-key-file",
      .text(\.encryptionKeyFile),
      "Encrypt the store and the log with the key in this file, which `martletutl key generate` "
        + "creates. Not in etcd."
    ),
    ServerFlag(
      "cert-file",
      .text(\.clientTLS.certificateFile),
      "TLS server certificate file for client connections."
    ),
    ServerFlag("key-file", .text(\.clientTLS.keyFile), "Private key file for --cert-file."),
    ServerFlag(
      "client-cert-auth",
      .bool(\.clientTLS.requiresClientCertificate),
      "Require client certificates (mutual TLS). The common name (CN) is the user name for "
        + "authentication."
    ),
    ignored(
      "client-cert-file",
      .text(nil),
      "Client certificate for connections to itself, which the server never makes."
    ),
    ignored("client-key-file", .text(nil), "Private key file for --client-cert-file."),
    ServerFlag(
      "client-crl-file",
      .text(\.clientTLS.revocationFile),
      "Certificate revocation list (CRL) file for client certificates."
    ),
    ServerFlag(
      "client-cert-allowed-hostname",
      .list(\.clientTLS.allowedClientHostNames),
      "Allowed host names. A client certificate must be valid for one of them."
    ),
    ServerFlag(
      "trusted-ca-file",
      .text(\.clientTLS.trustedCAFile),
      "CA bundle for verifying client certificates. When it is set, clients must present a "
        + "certificate."
    ),
    ServerFlag(
      "auto-tls",
      .bool(\.clientTLS.isAutomatic),
      "Generate a self-signed certificate for client connections."
    ),
    ServerFlag(
      "peer-cert-file",
      .text(\.peerTLS.certificateFile),
      "TLS certificate file for peer connections."
    ),
    ServerFlag("peer-key-file", .text(\.peerTLS.keyFile), "Private key file for --peer-cert-file."),
    ServerFlag(
      "peer-client-cert-auth",
      .bool(\.peerTLS.requiresClientCertificate),
      "Require certificates from connecting peers (mutual TLS)."
    ),
    ServerFlag(
      "peer-client-cert-file",
      .text(\.peerTLS.clientCertificateFile),
      "Certificate file for outgoing peer connections. Default: --peer-cert-file."
    ),
    ServerFlag(
      "peer-client-key-file",
      .text(\.peerTLS.clientKeyFile),
      "Private key file for --peer-client-cert-file."
    ),
    ServerFlag(
      "peer-trusted-ca-file",
      .text(\.peerTLS.trustedCAFile),
      "CA bundle for verifying peer certificates. When it is set, peers must present a certificate."
    ),
    ServerFlag(
      "peer-cert-allowed-cn",
      .text(\.peerTLS.allowedCommonName),
      "Comma-separated common names (CN). A peer certificate must have one of them."
    ),
    ServerFlag(
      "peer-cert-allowed-hostname",
      .list(\.peerTLS.allowedHostNames),
      "Allowed host names. A peer certificate must be valid for one of them."
    ),
    ServerFlag(
      "peer-auto-tls",
      .bool(\.peerTLS.isAutomatic),
      "Generate a self-signed certificate for peer connections."
    ),
    ServerFlag(
      "peer-crl-file",
      .text(\.peerTLS.revocationFile),
      "Certificate revocation list (CRL) file for peer certificates."
    ),
    ServerFlag(
      "peer-skip-client-san-verification",
      .bool(\.peerTLS.skipsAddressCheck),
      "Do not check a connecting peer's address against its certificate's SANs."
    ),
    ServerFlag(
      "self-signed-cert-validity",
      .integer(\.clientTLS.selfSignedValidityYears),
      "Validity period of generated self-signed certificates, in years."
    ),
    ServerFlag(
      "cipher-suites",
      .list(\.clientTLS.cipherSuites),
      "Comma-separated TLS cipher suites, by their names in Go."
    ),
    ServerFlag(
      "tls-min-version",
      .choice(tlsVersions, \.clientTLS.oldestVersion),
      "Minimum TLS version: TLS1.2 or TLS1.3."
    ),
    ServerFlag(
      "tls-max-version",
      .choice(tlsVersions, \.clientTLS.newestVersion),
      "Maximum TLS version: TLS1.2 or TLS1.3. Default: the newest."
    ),
    ServerFlag(
      "cors",
      .list(\.cors),
      "Origins of the web pages that may use the API, such as https://app.example.com; * allows all. Default: none."
    ),
    ServerFlag(
      "host-whitelist",
      .list(\.hostWhitelist),
      "Host names allowed in the Host header of HTTP requests without TLS."
    ),
  ]

  private static let tlsVersions = ["", "TLS1.2", "TLS1.3"]

  static let auth: [ServerFlag] = [
    ServerFlag(
      "auth-token",
      .text(\.authToken),
      "Type and options of authentication tokens: simple, or jwt,pub-key=...,sign-method=..."
    ),
    ServerFlag(
      "bcrypt-cost",
      .integer(\.bcryptCost),
      "Cost of bcrypt password hashing, from 4 to 31."
    ),
    ServerFlag(
      "auth-token-ttl",
      .seconds(\.authTokenTTLSeconds),
      "Time to live (TTL) of a simple token after its last use, in seconds or as a duration."
    ),
  ]
}
