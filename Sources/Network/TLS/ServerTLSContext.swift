import NIOSSL

/// The files of `TLSSettings`, read and put together: what new connections use until it is replaced.
final class ServerTLSContext: Sendable {
  let context: NIOSSLContext
  let check: ClientCertificatePolicy
  /// Verifies clients' certificates; nil when none are asked for.
  let verifier: ChainVerifier?
  /// Something about the files that the operator should know.
  let notes: [String]
  let certificates: CertificatesInUse

  /// The end of the server's certificate, in seconds since 1970.
  var notValidAfter: Int { certificates.presented[0].notAfter }

  /// What the client and the server may speak once TLS stands.
  static let protocols = ["h2", "http/1.1"]

  /// Reads all files. Throws what is wrong with the first that is not as it should be.
  init(_ settings: TLSSettings) throws(TLSError) {
    let chain = try CertificateFiles.chain(settings.certificateFile)
    let key = try CertificateFiles.key(settings.keyFile)
    var configuration = TLSConfiguration.makeServerConfiguration(
      certificateChain: chain.map { .certificate($0) },
      privateKey: .privateKey(key)
    )
    configuration.applicationProtocols = Self.protocols
    settings.apply(to: &configuration)
    configuration.verifySignatureAlgorithms = SignatureAlgorithm.accepted
    var roots: [NIOSSLCertificate]?
    if !settings.authoritiesFile.isEmpty {
      let authorities = try CertificateFiles.authorities(settings.authoritiesFile)
      // Their names are told to clients.
      configuration.trustRoots = .certificates(authorities)
      roots = authorities
    }
    if settings.requiresClientCertificate {
      configuration.certificateVerification =
        settings.admitsAnonymousClients ? .optionalVerification : .noHostnameVerification
      configuration.sendCANameList = !settings.authoritiesFile.isEmpty
    }
    let allowed = AllowedNames(
      commonName: settings.allowedCommonName,
      hosts: settings.allowedHostNames
    )
    check = ClientCertificatePolicy(allowed: allowed, checksAddresses: settings.checksAddresses)
    var notes: [String] = []
    var revoked: RevocationList?
    if !settings.revocationFile.isEmpty {
      let list = try CertificateFiles.read(
        settings.revocationFile,
        bytesMax: TLSFiles.revocationBytesMax,
        { bytes throws(InvalidContent) in try RevocationList(bytes, authorities: roots ?? []) },
        orThrow: TLSError.badRevocationList
      )
      if !list.isVerified {
        notes.append("the revocation list's signature could not be verified against a trusted CA")
      }
      revoked = list
    }
    do {
      context = try NIOSSLContext(configuration: configuration)
    } catch {
      throw .unusable(settings.certificateFile, settings.keyFile, error)
    }
    certificates = CertificatesInUse(
      presented: chain.map { CertificateSummary($0) },
      trusted: (roots ?? []).map { CertificateSummary($0) }
    )
    verifier =
      settings.requiresClientCertificate
      ? ChainVerifier(roots, for: .client, revoked: revoked) : nil
    self.notes = notes
  }

  /// A copy of `base` with another certificate. Reads no file if the settings name their authorities.
  init(_ base: ServerTLSContext, presenting renewed: CertifiedKey) throws(TLSError) {
    context = try renewed.replacingCertificate(of: base.context)
    check = base.check
    verifier = base.verifier
    notes = base.notes
    certificates = CertificatesInUse(
      presented: [renewed.summary],
      trusted: base.certificates.trusted
    )
  }
}
