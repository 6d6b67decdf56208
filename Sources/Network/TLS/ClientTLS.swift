import MartletX509
package import NIOCore
import NIOSSL

/// A client's TLS settings, modeled on etcdctl's flags.
package struct ClientTLSSettings: Hashable, Sendable {
  /// The PEM file with the authorities that sign server certificates (--cacert). Empty: the
  /// system's authorities.
  package var authoritiesFile = ""
  /// The authorities that sign server certificates, as PEM text. It takes precedence over `authoritiesFile`.
  package var authorities = ""
  /// PEM or DER: the revoked certificates of servers. Empty: none.
  package var revocationFile = ""
  /// The PEM files with the client certificate and its key (--cert, --key). Empty: none.
  package var certificateFile = ""
  package var keyFile = ""
  /// The client certificate and its key in memory. They take precedence over `certificateFile` and `keyFile`.
  package var identity: CertifiedKey?
  /// Whether the settings above apply only to servers whose certificates come from these authorities. Other servers
  /// are verified by the system's authorities, and get no client certificate.
  package var acceptsOtherServers = false
  /// Whether the server's certificate is accepted without verification.
  package var skipsVerification = false
  /// The host that the server's certificate must be for, when it is not the one connected to.
  package var serverName = ""
  /// The common name that the server's certificate must have, and the hosts for one of which it must be valid. Empty: any.
  package var allowedCommonName = ""
  package var allowedHostNames: [String] = []
  /// The protocols offered by ALPN. Empty: ALPN is not used.
  package var applicationProtocols = ["h2"]
  /// The names of these settings, for error messages.
  package var names = ClientTLSNames()

  package init() {}

  /// Nil for the system's authorities.
  fileprivate func readAuthorities() throws(TLSError) -> [Certificate]? {
    guard authorities.isEmpty else {
      return try CertificateFiles.chain(text: authorities, name: names.authoritiesFile)
    }
    return authoritiesFile.isEmpty ? nil : try CertificateFiles.authorities(authoritiesFile)
  }
}

/// The names that a program uses for its TLS settings.
package struct ClientTLSNames: Hashable, Sendable {
  package var authoritiesFile = "the trusted CA file"
  package var certificate = "a certificate and its key"
  /// Nil when it cannot be set.
  package var serverName: String?
  /// The source of the settings, such as a configuration file, if the user may not be aware of it.
  package var origin: String?
  /// Whether the user can choose a connection without TLS.
  package var canOmitTLS = true
  /// Whether the program is a client, for which a member's peer port is the wrong address.
  package var expectsClientPort = false

  package init() {}
}

/// A client's TLS configuration, with its files loaded. May be used for any number of connections.
package struct ClientTLS: Sendable {
  private var context: NIOSSLContext
  private(set) var verifier: ChainVerifier
  /// Set by `ClientTLSSettings.acceptsOtherServers`.
  private let otherServers: OtherServers?
  private let allowed: AllowedNames
  private let serverName: String
  package private(set) var certificates: CertificatesInUse
  private let names: ClientTLSNames

  /// The Common Name of the client certificate; nil when there is none.
  var commonName: String? {
    certificates.presented.first.flatMap { $0.commonName.isEmpty ? nil : $0.commonName }
  }

  /// Reads the files. Throws if they are invalid.
  package init(_ settings: ClientTLSSettings) throws(TLSError) {
    var configuration = TLSConfiguration.makeClientConfiguration()
    configuration.minimumTLSVersion = .tlsv12
    configuration.applicationProtocols = settings.applicationProtocols
    configuration.verifySignatureAlgorithms = SignatureAlgorithm.accepted
    // `ChainVerifier` verifies the server's chain, unless verification is skipped.
    configuration.certificateVerification =
      settings.skipsVerification ? .none : .noHostnameVerification
    configuration.trustRoots = .certificates([])
    let authorities = try settings.readAuthorities()
    let revoked: RevocationList? =
      settings.revocationFile.isEmpty
      ? nil : try RevocationList.read(settings.revocationFile, authorities: authorities ?? [])
    verifier = ChainVerifier(authorities, for: .server, revoked: revoked, names: settings.names)
    if !settings.skipsVerification { verifier.loadAuthorities() }
    otherServers =
      settings.acceptsOtherServers ? OtherServers(than: authorities ?? [], settings.names) : nil
    names = settings.names
    certificates = CertificatesInUse(trusted: (authorities ?? []).map { CertificateSummary($0) })
    if let identity = settings.identity {
      try identity.apply(to: &configuration)
      certificates.presented = [identity.summary]
    } else if !settings.certificateFile.isEmpty {
      let chain = try CertificateFiles.chain(settings.certificateFile)
      certificates.presented = chain.map { CertificateSummary($0) }
      configuration.certificateChain = try chain.forHandshake.map { .certificate($0) }
      configuration.privateKey = .privateKey(try CertificateFiles.key(settings.keyFile))
    }
    do {
      context = try NIOSSLContext(configuration: configuration)
    } catch {
      throw .unusable(settings.certificateFile, settings.keyFile, error)
    }
    allowed = AllowedNames(commonName: settings.allowedCommonName, hosts: settings.allowedHostNames)
    serverName = settings.serverName
  }

  /// Why every connection would fail on which the certificate in `file` meets these authorities; nil if one could succeed.
  /// An unknown issuer does not count, because the other side may trust more.
  package func defect(ofCertificateIn file: String) throws(TLSError) -> String? {
    let chain: [Certificate] = try CertificateFiles.chain(file)
    // NIOSSL has no option to accept it, as Go does.
    guard chain[0].maySignHandshakes else {
      return
        "its keyUsage lacks digitalSignature; reissue it with that usage, which etcd accepts too"
    }
    do {
      try verifier.verify(chain, now: WallClock.seconds(), checksValidity: false)
      return nil
    } catch {
      return error.isDefect ? error.reason : nil
    }
  }

  /// A copy with the parts that `override` has. Reads no file.
  func applying(_ override: TLSOverride) throws(TLSError) -> ClientTLS {
    let roots = try override.readAuthorities()
    var copy = self
    copy.context = try override.replacing(context)
    copy.verifier = verifier.applying(override, roots: roots)
    copy.certificates = certificates.applying(override, roots: roots)
    return copy
  }

  /// Adds the TLS handlers at the start of the pipeline of a new connection to `host`. Call it on
  /// the channel's event loop.
  package func install(on channel: any Channel, host: String) throws {
    try install(on: channel, host: host, tracking: nil)
  }

  /// Adds the TLS handlers to a new connection to `host`, and adds the connection to `connections` once the server's
  /// certificate is accepted. `former` applies to a server whose certificate is not from this client's authorities.
  func install(
    on channel: any Channel,
    host: String,
    tracking connections: VerifiedConnections?,
    former: (tls: ClientTLS, connections: VerifiedConnections)? = nil
  ) throws {
    let wanted = serverName.isEmpty ? host : serverName
    // SNI has no trailing dot.
    let name = HostNames.withoutRoot(wanted)
    // An IP address is not sent as SNI.
    let isName = HostNames.address(name) == nil && !name.isEmpty
    let verdict = ChainVerdict()
    let formerServers: OtherServers? = former.map {
      OtherServers(than: verifier.authorities ?? [], verifier: $0.tls.verifier, $0.tls.context)
    }
    if let connections, otherServers == nil {
      verdict.onAccepted = { [weak channel, verifier] chain in
        guard let channel else { return }
        if let former, formerServers?.isOwn(chain) == false {
          former.connections.add(channel, presenting: chain, acceptedBy: former.tls.verifier)
        } else {
          connections.add(channel, presenting: chain, acceptedBy: verifier)
        }
      }
    }
    let verify = verdict.callback(verifier, allowed: allowed, host: wanted)
    var handshake = (context: context, verify: verify)
    if let others: OtherServers = formerServers ?? otherServers {
      var other = verdict.callback(
        others.verifier,
        allowed: (former?.tls ?? self).allowed,
        host: wanted
      )
      if former?.tls.context.configuration.certificateVerification == CertificateVerification.none {
        other = { _, promise in promise.succeed(.certificateVerified) }
      }
      handshake = try others.handshake(context, own: verify, other: other)
    }
    let handler = try NIOSSLClientHandler(
      context: handshake.context,
      serverHostname: isName ? name : nil,
      customVerificationCallback: handshake.verify
    )
    let isShown = otherServers == nil && !certificates.presented.isEmpty
    try channel.pipeline.syncOperations.addHandler(handler)
    try channel.pipeline.syncOperations.addHandler(
      ServerRejectionHandler(
        verdict,
        isCertificateShown: isShown,
        expiry: certificates.presented.first?.notAfter,
        names
      )
    )
  }
}
