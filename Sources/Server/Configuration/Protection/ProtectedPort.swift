package import MartletMembership

/// The listeners of the client port or the peer port, and the protection that its flags ask for.
struct ProtectedPort {
  /// The beginning of the port's TLS flags.
  private let prefix: String
  /// The flags with the port's URLs, for messages.
  private let urlFlags: String
  private let listeners: [ServerURL]
  private let hasTLSListener: Bool
  private let hasAuthority: Bool
  private let requiresCertificates: Bool
  /// The flags that are set, and that need a listener with TLS.
  private let encrypting: [String]
  /// The flags that are set, and that reject some certificates.
  private let restricting: [String]
  /// The flags that are set, and that any listener without TLS would bypass.
  private let guarding: [String]

  init(clientsOf configuration: ServerConfiguration) {
    let tls: ClientTransportSecurity = configuration.clientTLS
    prefix = ""
    urlFlags =
      configuration.listenClientHTTPURLs.isEmpty
      ? "--listen-client-urls and --advertise-client-urls"
      : "--listen-client-urls, --listen-client-http-urls and --advertise-client-urls"
    listeners = Self.urls(configuration.listenClientURLs + configuration.listenClientHTTPURLs)
    hasTLSListener = (listeners + Self.urls(configuration.listenMetricsURLs)).contains(
      where: \.isSecure
    )
    hasAuthority = !tls.trustedCAFile.isEmpty
    requiresCertificates = tls.requiresClientCertificate
    restricting = Self.names([
      "client-crl-file": !tls.revocationFile.isEmpty,
      "client-cert-allowed-hostname": !tls.allowedClientHostNames.isEmpty,
    ])
    // A managed member derives these flags, and requires a login on a listener without TLS.
    guard configuration.managed == nil else {
      encrypting = []
      guarding = restricting
      return
    }
    encrypting = Self.names(["cert-file": tls.hasFiles, "auto-tls": tls.isAutomatic])
    guarding =
      Self.names(["client-cert-auth": requiresCertificates, "trusted-ca-file": hasAuthority])
      + restricting
  }

  init(peersOf configuration: ServerConfiguration) {
    let tls: PeerTransportSecurity = configuration.peerTLS
    prefix = "peer-"
    urlFlags = "--listen-peer-urls and --initial-advertise-peer-urls"
    listeners = Self.urls(configuration.listenPeerURLs)
    hasTLSListener = listeners.contains(where: \.isSecure)
    hasAuthority = !tls.trustedCAFile.isEmpty
    requiresCertificates = tls.requiresClientCertificate
    restricting = Self.names([
      "peer-crl-file": !tls.revocationFile.isEmpty,
      "peer-cert-allowed-cn": !tls.allowedCommonName.isEmpty,
      "peer-cert-allowed-hostname": !tls.allowedHostNames.isEmpty,
    ])
    // While a cluster moves to TLS, its members have both kinds of listener, and dial with the authority.
    encrypting = Self.names([
      "peer-cert-file": tls.hasFiles, "peer-auto-tls": tls.isAutomatic,
      "peer-trusted-ca-file": hasAuthority,
    ])
    guarding = Self.names(["peer-client-cert-auth": requiresCertificates]) + restricting
  }

  /// Whether other machines can connect.
  var isOnNetwork: Bool { listeners.contains { !$0.isLocal } }

  /// Whether every listener rejects a connection without a certificate.
  var admitsOnlyCertificates: Bool { hasAuthority && listeners.allSatisfy(\.isSecure) }

  /// Throws if a listener that other machines reach lacks the protection of a flag.
  func checkListeners() throws(ConfigurationError) {
    guard let open = listeners.first(where: { !$0.isSecure && !$0.isLocal }),
      let flag = guarding.first ?? (hasTLSListener ? nil : encrypting.first)
    else { return }
    throw .invalid(
      "--\(flag) does not protect \(open), which has no TLS. Change \(urlFlags) to https URLs, "
        + "except on loopback, or remove the setting."
    )
  }

  /// Throws if certificates are to be verified without an authority. etcd then trusts every public one, or asks for none.
  func checkAuthority() throws(ConfigurationError) {
    let needing: [String] =
      (requiresCertificates ? ["\(prefix)client-cert-auth"] : [])
      + (hasTLSListener ? restricting : [])
    guard !hasAuthority, let flag = needing.first else { return }
    throw .invalid(
      "--\(flag) requires --\(prefix)trusted-ca-file, with the authority that signs the "
        + "certificates to accept. Set it, or remove --\(flag)."
    )
  }

  /// Omits invalid URLs, which have errors of their own.
  private static func urls(_ texts: [String]) -> [ServerURL] {
    texts.compactMap { try? ServerURL($0) }
  }

  private static func names(_ flags: KeyValuePairs<String, Bool>) -> [String] {
    flags.filter(\.value).map(\.key)
  }
}

extension ServerURL {
  /// Whether only this machine can reach the address.
  package var isLocal: Bool { isUnixSocket || (try? MemberAddress(host))?.isLoopback == true }
}
