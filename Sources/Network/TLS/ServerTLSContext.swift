import MartletX509
import NIOCore
import NIOSSL

/// The loaded files of `TLSSettings`. New connections use this context until it is replaced.
final class ServerTLSContext: Sendable {
  let context: NIOSSLContext
  let check: ClientCertificatePolicy
  /// Verifies clients' certificates; nil when none are asked for.
  let verifier: ChainVerifier?
  /// Warnings about the files for the operator.
  let notes: [String]
  let certificates: CertificatesInUse

  /// The expiry of the server's certificate, in seconds since 1970.
  var notValidAfter: Int { certificates.presented[0].notAfter }

  /// The protocols offered by ALPN.
  static let protocols = ["h2", "http/1.1"]

  /// Reads all files. Throws the error of the first invalid one.
  init(_ settings: TLSSettings) throws(TLSError) {
    let chain = try CertificateFiles.chain(settings.certificateFile)
    let key = try CertificateFiles.key(settings.keyFile)
    var configuration = TLSConfiguration.makeServerConfiguration(
      certificateChain: try chain.forHandshake.map { .certificate($0) },
      privateKey: .privateKey(key)
    )
    configuration.applicationProtocols = Self.protocols
    // Closing a connection waits this long for the client to confirm, which an idle client never does.
    configuration.shutdownTimeout = .milliseconds(250)
    settings.apply(to: &configuration)
    configuration.verifySignatureAlgorithms = SignatureAlgorithm.accepted
    var roots: [Certificate]?
    if !settings.authoritiesFile.isEmpty {
      let authorities = try CertificateFiles.authorities(settings.authoritiesFile)
      // The names of these authorities are sent to clients.
      configuration.trustRoots = .certificates(try authorities.forHandshake)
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
    if !chain[0].maySignHandshakes {
      notes.append(
        "the keyUsage of \(settings.certificateFile) lacks digitalSignature, so martletctl, the "
          + "Swift client and other members cannot connect; reissue it with that usage"
      )
    }
    var revoked: RevocationList?
    if !settings.revocationFile.isEmpty {
      let list = try RevocationList.read(settings.revocationFile, authorities: roots ?? [])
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
    verifier?.loadAuthorities()
  }

  /// A copy of `base` with the parts that `override` has. Reads no file if the settings name their authorities.
  init(_ base: ServerTLSContext, applying override: TLSOverride) throws(TLSError) {
    let roots = try override.readAuthorities()
    context = try override.replacing(base.context, roots: roots)
    check = base.check
    verifier = base.verifier?.applying(override, roots: roots)
    notes = base.notes
    certificates = base.certificates.applying(override, roots: roots)
  }
}
