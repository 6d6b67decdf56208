import MartletProto
import MartletTLS

/// The files that a renewal changes. The methods block on the disk.
///
/// The key stays, and each file is replaced by one rename. Old and new files work in any combination, so neither a kill nor a
/// concurrent reader can find a set that does not.
struct RenewedFiles: Sendable {
  private let certificate: PEMStorage
  /// Nil for the system's authorities.
  private let authorities: PEMStorage?

  /// Throws `invalidArgument` unless these settings allow a renewal.
  init(_ tls: ClientConfiguration.TLS?) throws(ClientError) {
    func file(_ path: String?) -> PEMStorage? { path?.nonEmpty.map { PEMStorage(file: $0) } }
    guard let tls, let certificate = tls.inlineCertificate ?? file(tls.certificateFile) else {
      let names: String = (tls?.names ?? .init()).certificate
      throw .invalid("a renewal needs a client certificate in a file; set \(names)")
    }
    // The server's response decides which authorities the client trusts.
    guard !tls.skipsVerification, !tls.acceptsOtherServers else {
      throw .invalid("a renewal needs a verified server; set \(tls.names.authoritiesFile)")
    }
    self.certificate = certificate
    authorities = tls.inlineAuthorities ?? file(tls.authoritiesFile)
    guard authorities != nil || tls.authorities.isEmpty else {
      throw .invalid(
        "a renewal needs the trusted authorities in a file; set \(tls.names.authoritiesFile)"
      )
    }
  }

  /// The current certificate.
  func read() throws(TLSError) -> (summary: CertificateSummary, text: String) {
    guard let leaf = try certificate.read().leaf else {
      throw .badCertificate(file: certificate.path, reason: "no certificate found")
    }
    return leaf
  }

  /// Stores the response to a request for a successor of `current`. Returns the certificate that is in the file afterwards.
  func store(
    _ response: Martletpb.RenewCertificateResponse,
    replacing current: CertificateSummary
  ) throws(TLSError) -> CertificateSummary {
    let successor: CertificateSummary? =
      response.certificate.isEmpty ? nil : try CertificateSummary(certificate: response.certificate)
    var failure: TLSError?
    do {
      try trust(response)
    } catch {
      // With a certificate of the new authority, this client would appear ready for the retirement of the old one.
      guard successor?.issuer == current.issuer else { throw error }
      failure = error
    }
    if successor != nil {
      try certificate.update { document in
        // Another process may have renewed it, or an administrator may have replaced it together with its key.
        guard document.leaf?.summary == current else { return }
        document.replaceCertificate(current, with: response.certificate)
      }
    }
    if let failure { throw failure }
    return try read().summary
  }

  /// Leaves a file alone that has none of the cluster's authorities, as for a proxy with a certificate of its own.
  private func trust(_ response: Martletpb.RenewCertificateResponse) throws(TLSError) {
    let own: [CertificateSummary] = PEMDocument(response.authority).certificates
    try authorities?.update { document in
      guard document.certificates.contains(where: own.contains) else { return }
      document.trust(response.authority, retired: response.retiredAuthorities)
    }
  }
}
