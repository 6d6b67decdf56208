import MartletX509
import NIOSSL

/// The parts of a TLS configuration that come from memory, and replace or restrict those in its files.
package struct TLSOverride: Sendable {
  /// The certificate to present.
  package var identity: CertifiedKey?
  /// The authorities to trust, in PEM.
  package var authorities: String?
  /// Whether the other side's own certificate is revoked. A revocation list in the files applies too.
  package var isRevoked: (@Sendable (CertificateSummary) -> Bool)?

  func readAuthorities() throws(TLSError) -> [Certificate]? {
    guard let authorities else { return nil }
    return try CertificateFiles.chain(text: authorities, name: "the trusted authorities")
  }

  /// A copy of `context` with the certificate, and with `roots` as the authorities that a server names to its clients.
  /// It cannot resume the sessions of `context`, whose certificates would not be verified again.
  func replacing(
    _ context: NIOSSLContext,
    roots: [Certificate]? = nil
  ) throws(TLSError) -> NIOSSLContext {
    var configuration = context.configuration
    try identity?.apply(to: &configuration)
    if let roots { configuration.trustRoots = .certificates(try roots.forHandshake) }
    do {
      return try NIOSSLContext(configuration: configuration)
    } catch {
      throw .failed(FailureText.text(error))
    }
  }
}

extension CertificatesInUse {
  func applying(_ override: TLSOverride, roots: [Certificate]?) -> CertificatesInUse {
    CertificatesInUse(
      presented: override.identity.map { [$0.summary] } ?? presented,
      trusted: roots?.map { CertificateSummary($0) } ?? trusted
    )
  }
}
