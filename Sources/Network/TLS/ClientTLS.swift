package import NIOCore
import NIOSSL

/// TLS of a client, as etcdctl's flags have it.
package struct ClientTLSSettings: Hashable, Sendable {
  /// PEM: who signs servers' certificates (--cacert). Empty: the system's authorities.
  package var authoritiesFile = ""
  /// The same as PEM text, which takes precedence over the file.
  package var authorities = ""
  /// PEM: what this client shows (--cert, --key). Empty: nothing.
  package var certificateFile = ""
  package var keyFile = ""
  /// The same in memory, which takes precedence over the files.
  package var identity: CertifiedKey?
  /// Whether the settings above apply only to servers whose certificates come from these authorities. Other servers
  /// are verified by the system's authorities, and get no client certificate.
  package var acceptsOtherServers = false
  /// The server's certificate is not looked at.
  package var skipsVerification = false
  /// The host that the server's certificate must be for, when it is not the one connected to.
  package var serverName = ""
  /// The common name that the server's certificate must have, and the hosts for one of which it must be valid. Empty: any.
  package var allowedCommonName = ""
  package var allowedHostNames: [String] = []
  /// What is offered to the server to be spoken, by the names that TLS has for it. Empty: nothing is said.
  package var applicationProtocols = ["h2"]
  /// For errors that say what to set.
  package var names = ClientTLSNames()

  package init() {}

  /// Nil for the system's authorities.
  fileprivate func readAuthorities() throws(TLSError) -> [NIOSSLCertificate]? {
    guard authorities.isEmpty else {
      return try CertificateFiles.chain(text: authorities, name: names.authoritiesFile)
    }
    return authoritiesFile.isEmpty ? nil : try CertificateFiles.authorities(authoritiesFile)
  }
}

/// What a program calls the settings of its TLS.
package struct ClientTLSNames: Hashable, Sendable {
  package var authoritiesFile = "the trusted CA file"
  package var certificate = "a certificate and its key"
  /// Nil when it cannot be set.
  package var serverName: String?

  package init() {}
}

/// A client's TLS, files read. May be used for any number of connections.
package struct ClientTLS: Sendable {
  private var context: NIOSSLContext
  private let verifier: ChainVerifier
  /// Set by `ClientTLSSettings.acceptsOtherServers`.
  private let otherServers: OtherServers?
  private let allowed: AllowedNames
  private let serverName: String
  private(set) var certificates: CertificatesInUse
  private let names: ClientTLSNames

  /// Of the certificate that is shown; nil when it has none.
  var commonName: String? {
    certificates.presented.first.flatMap { $0.commonName.isEmpty ? nil : $0.commonName }
  }

  /// Reads the files. Throws what is wrong with them.
  package init(_ settings: ClientTLSSettings) throws(TLSError) {
    var configuration = TLSConfiguration.makeClientConfiguration()
    configuration.minimumTLSVersion = .tlsv12
    configuration.applicationProtocols = settings.applicationProtocols
    configuration.verifySignatureAlgorithms = SignatureAlgorithm.accepted
    // What is shown is looked at by `ChainVerifier`; without verification by nobody.
    configuration.certificateVerification =
      settings.skipsVerification ? .none : .noHostnameVerification
    configuration.trustRoots = .certificates([])
    let authorities = try settings.readAuthorities()
    verifier = ChainVerifier(authorities, for: .server, names: settings.names)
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
      configuration.certificateChain = chain.map { .certificate($0) }
      configuration.privateKey = .privateKey(try CertificateFiles.key(settings.keyFile))
    }
    do {
      context = try NIOSSLContext(configuration: configuration)
    } catch {
      throw .unusable(settings.certificateFile, settings.keyFile, error)
    }
    allowed = AllowedNames(
      commonName: settings.allowedCommonName,
      hosts: settings.allowedHostNames
    )
    serverName = settings.serverName
  }

  /// A copy with another certificate. Reads no file.
  func presenting(_ renewed: CertifiedKey) throws(TLSError) -> ClientTLS {
    var copy = self
    copy.context = try renewed.replacingCertificate(of: context)
    copy.certificates.presented = [renewed.summary]
    return copy
  }

  /// Puts TLS into the pipeline of a new connection to `host`, as its first handlers; on the
  /// channel's loop.
  package func install(on channel: any Channel, host: String) throws {
    // The dot of a name that is written out to the root belongs to the name service alone.
    let name = HostNames.withoutRoot(serverName.isEmpty ? host : serverName)
    // An address is not sent.
    let isName = HostNames.address(name) == nil && !name.isEmpty
    let verdict = ChainVerdict()
    let verify = verdict.callback(verifier, allowed: allowed, host: name)
    let handshake =
      try otherServers.map {
        try $0.handshake(
          context,
          own: verify,
          other: verdict.callback($0.verifier, allowed: allowed, host: name)
        )
      } ?? (context: context, verify: verify)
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
