package import NIOCore
import NIOSSL

/// TLS of a client, as etcdctl's flags have it.
package struct ClientTLSSettings: Hashable, Sendable {
  /// PEM: who signs servers' certificates (--cacert). Empty: the system's authorities.
  package var authoritiesFile = ""
  /// PEM: what this client shows (--cert, --key). Empty: nothing.
  package var certificateFile = ""
  package var keyFile = ""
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
  private let context: NIOSSLContext
  private let verifier: ChainVerifier
  private let allowed: AllowedNames
  private let serverName: String
  private let showsCertificate: Bool
  /// Of the certificate that is shown; nil when it has none.
  let commonName: String?
  private let names: ClientTLSNames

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
    let authorities =
      settings.authoritiesFile.isEmpty
      ? nil : try CertificateFiles.authorities(settings.authoritiesFile)
    verifier = ChainVerifier(authorities, for: .server, names: settings.names)
    names = settings.names
    var commonName: String?
    if !settings.certificateFile.isEmpty {
      let chain = try CertificateFiles.chain(settings.certificateFile)
      commonName = chain.first.flatMap { try? CertificateFields($0) }?.subject.commonName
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
    self.commonName = commonName
    showsCertificate = !settings.certificateFile.isEmpty
  }

  /// Puts TLS into the pipeline of a new connection to `host`, as its first handlers; on the
  /// channel's loop.
  package func install(on channel: any Channel, host: String) throws {
    // The dot of a name that is written out to the root belongs to the name service alone.
    let name = HostNames.withoutRoot(serverName.isEmpty ? host : serverName)
    // An address is not sent.
    let isName = HostNames.address(name) == nil && !name.isEmpty
    let verdict = ChainVerdict()
    let handler = try NIOSSLClientHandler(
      context: context,
      serverHostname: isName ? name : nil,
      customVerificationCallback: verdict.callback(verifier, allowed: allowed, host: name)
    )
    try channel.pipeline.syncOperations.addHandler(handler)
    try channel.pipeline.syncOperations.addHandler(
      ServerRejectionHandler(verdict, isCertificateShown: showsCertificate, names)
    )
  }
}
