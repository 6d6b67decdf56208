import MartletBase
import MartletX509

/// Why a certificate was rejected, in etcd's wording where it has one, and the remedy.
struct CertificateRejection: Error, Hashable, CustomStringConvertible {
  let fault: ConnectionFault
  /// Whether the chain is invalid for any purpose, at any time, although it leads to a trusted certificate.
  let isDefect: Bool

  init(
    _ kind: ConnectionFault.Kind = .tls,
    reason: String,
    advice: String = "",
    isDefect: Bool = false
  ) {
    fault = ConnectionFault(kind, reason, advice: advice)
    self.isDefect = isDefect
  }

  var reason: String { fault.description }
  var description: String { reason }

  static let unreadable = CertificateRejection(reason: "a certificate cannot be read")

  static func wrongUsage(
    _ certificate: Certificate,
    _ purpose: CertificatePurpose
  ) -> CertificateRejection {
    let names = certificate.extendedKeyUsage ?? []
    return CertificateRejection(
      reason: "certificate specifies an incompatible key usage: the certificate of "
        + "\(certificate.subject) allows \(names.joined(separator: ", ")); its extendedKeyUsage "
        + "must include \(purpose.rawValue)"
    )
  }

  static func unknownAuthority(
    _ certificate: Certificate,
    _ names: ClientTLSNames
  ) -> CertificateRejection {
    if names.expectsClientPort, certificate.issuer.description.contains("Martlet peer authority") {
      return CertificateRejection(
        reason: "this is the member's peer port; clients use its client port, 2379 by default"
      )
    }
    let isOwn = certificate.issuer == certificate.subject
    return CertificateRejection(
      .unknownAuthority,
      reason:
        "certificate signed by unknown authority: the certificate of \(certificate.subject) is signed "
        + "by \(isOwn ? "itself" : certificate.issuer.description), which is not trusted",
      advice: "to trust it, add its certificate to \(names.authoritiesFile)"
    )
  }

  /// A trusted authority has the issuer's name, but did not sign the certificate.
  static func namesake(_ certificate: Certificate) -> CertificateRejection {
    CertificateRejection(
      .unknownAuthority,
      reason:
        "certificate signed by unknown authority: the certificate of \(certificate.subject) is signed "
        + "by \(certificate.issuer), but not with the key of the trusted CA of that name"
    )
  }

  static func weakSignature(_ certificate: Certificate) -> CertificateRejection {
    CertificateRejection(
      reason:
        "certificate has an insecure signature: the certificate of \(certificate.subject) is signed "
        + "with SHA-1 or MD5, which can be forged; reissue it with SHA-256",
      isDefect: true
    )
  }

  static func noAuthority(_ certificate: Certificate) -> CertificateRejection {
    .other(
      certificate,
      "invalid CA certificate; to sign others, it needs basicConstraints with CA:TRUE, and "
        + "keyCertSign if it has a keyUsage"
    )
  }

  static func forbiddenName(_ certificate: Certificate) -> CertificateRejection {
    .other(certificate, "the name constraints of its CA do not permit its names")
  }

  static func invalid(_ failure: PathValidation.Failure, now: Int) -> CertificateRejection {
    let certificate: Certificate = failure.certificate
    return switch failure.kind {
    case .outOfDate: outOfDate(certificate, now: now) ?? .other(certificate, failure.description)
    case .weakSignature: .weakSignature(certificate)
    case .forbiddenName: .forbiddenName(certificate)
    case .other: .other(certificate, failure.description)
    }
  }

  private static func other(_ certificate: Certificate, _ text: String) -> CertificateRejection {
    CertificateRejection(
      reason: "the certificate of \(certificate.subject) is not accepted: \(text)",
      isDefect: true
    )
  }

  /// `isOwn` is true for the peer's leaf certificate, and false for one of its issuers.
  static func revoked(
    _ certificate: Certificate,
    isOwn: Bool,
    _ purpose: CertificatePurpose
  ) -> CertificateRejection {
    let side = purpose == .client ? "client" : "server"
    return CertificateRejection(
      reason: (isOwn
        ? "the \(side)'s certificate"
        : "the certificate of \(certificate.subject) in the \(side)'s chain")
        + ", serial number \(certificate.serialText), is revoked"
    )
  }

  /// A server certificate that is not valid for the requested host.
  static func wrongHost(
    _ certificate: Certificate,
    wanted: String,
    _ names: ClientTLSNames
  ) -> CertificateRejection {
    let setting = names.serverName.map { ", or set \($0) to one of its names" } ?? ""
    let remedy =
      certificate.issuer.organization == NewCertificate.authorityOrganization
      ? "give the member this name as a further --address"
      : "reissue it with this name in subjectAltName"
    return CertificateRejection(
      reason:
        "certificate is valid for \(certificate.hosts), not \(wanted); connect with one of its names, or "
        + "\(remedy)\(setting)"
    )
  }

  /// Nil when the certificate is valid at `now`, in seconds since 1970.
  static func outOfDate(_ certificate: Certificate, now: Int) -> CertificateRejection? {
    let what = "certificate has expired or is not yet valid: current time \(WallClock.text(now))"
    if now >= certificate.notAfter {
      let end = WallClock.text(certificate.notAfter)
      return CertificateRejection(
        reason: what + " is after \(end); the certificate of \(certificate.subject) must be renewed"
      )
    }
    if now < certificate.notBefore {
      let start = WallClock.text(certificate.notBefore)
      return CertificateRejection(
        reason: what + " is before \(start); check the system clocks"
      )
    }
    return nil
  }
}
