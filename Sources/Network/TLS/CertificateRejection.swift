import NIOSSL

/// Why a certificate was rejected, in etcd's wording where it has one, and the remedy.
struct CertificateRejection: Error, Hashable, CustomStringConvertible {
  let reason: String
  var description: String { reason }

  /// The purpose for which a certificate is presented, and must have been issued.
  enum Purpose {
    case client
    case server

    /// The purpose's name in OpenSSL's `extendedKeyUsage`.
    fileprivate var usage: String { self == .client ? "clientAuth" : "serverAuth" }

    private var identifier: String {
      self == .client ? "1.3.6.1.5.5.7.3.2" : "1.3.6.1.5.5.7.3.1"
    }
    private static let any = "2.5.29.37.0"

    /// Whether a certificate, or those that it has signed, may be used for this.
    func allows(_ fields: CertificateFields) -> Bool {
      guard let usage = fields.extendedKeyUsage else { return true }
      return usage.contains(identifier) || usage.contains(Self.any)
    }
  }

  private static let usageNames = [
    "1.3.6.1.5.5.7.3.1": "serverAuth", "1.3.6.1.5.5.7.3.2": "clientAuth",
    "1.3.6.1.5.5.7.3.3": "codeSigning", "1.3.6.1.5.5.7.3.4": "emailProtection",
  ]

  static let unreadable = CertificateRejection(reason: "a certificate cannot be read")

  static func wrongUsage(_ fields: CertificateFields, _ purpose: Purpose) -> CertificateRejection {
    let names = (fields.extendedKeyUsage ?? []).map { usageNames[$0] ?? $0 }
    return CertificateRejection(
      reason: "certificate specifies an incompatible key usage: the certificate of "
        + "\(fields.subject.description) allows \(names.joined(separator: ", ")); its extendedKeyUsage "
        + "must include \(purpose.usage)"
    )
  }

  static func unknownAuthority(
    _ fields: CertificateFields,
    _ names: ClientTLSNames
  ) -> CertificateRejection {
    if names.expectsClientPort, fields.issuer.description.contains("Martlet peer authority") {
      return CertificateRejection(
        reason: "this is the member's peer port; clients use its client port, 2379 by default"
      )
    }
    let isOwn = fields.issuer.bytes == fields.subject.bytes
    return CertificateRejection(
      reason:
        "certificate signed by unknown authority: the certificate of \(fields.subject.description) is signed "
        + "by \(isOwn ? "itself" : fields.issuer.description), which is not trusted; to trust it, "
        + "add its certificate to \(names.authoritiesFile)"
    )
  }

  /// A trusted authority has the issuer's name, but did not sign the certificate.
  static func namesake(_ fields: CertificateFields) -> CertificateRejection {
    CertificateRejection(
      reason:
        "certificate signed by unknown authority: the certificate of \(fields.subject.description) is signed "
        + "by \(fields.issuer.description), but not with the key of the trusted CA of that name"
    )
  }

  static func weakSignature(_ fields: CertificateFields) -> CertificateRejection {
    CertificateRejection(
      reason:
        "certificate has an insecure signature: the certificate of \(fields.subject.description) is signed "
        + "with SHA-1 or MD5, which can be forged; reissue it with SHA-256"
    )
  }

  /// `text` is the library's.
  static func other(_ fields: CertificateFields, _ text: String) -> CertificateRejection {
    CertificateRejection(
      reason: "the certificate of \(fields.subject.description) is not accepted: \(text)"
    )
  }

  /// `isOwn` is true for the peer's leaf certificate, and false for one of its issuers.
  static func revoked(
    _ certificate: NIOSSLCertificate,
    isOwn: Bool,
    _ purpose: Purpose
  ) -> CertificateRejection {
    let side = purpose == .client ? "client" : "server"
    let owner = (try? CertificateFields(certificate))?.subject.description ?? "an unknown subject"
    return CertificateRejection(
      reason: (isOwn
        ? "the \(side)'s certificate" : "the certificate of \(owner) in the \(side)'s chain")
        + ", serial number \(certificate.serialText), is revoked"
    )
  }

  /// A server certificate that is not valid for the requested host.
  static func wrongHost(
    _ fields: CertificateFields,
    wanted: String,
    _ names: ClientTLSNames
  ) -> CertificateRejection {
    let setting = names.serverName.map { ", or set \($0) to one of its names" } ?? ""
    let remedy =
      fields.issuer.organization == NewCertificate.authorityOrganization
      ? "give the member this name as a further --address"
      : "reissue it with this name in subjectAltName"
    return CertificateRejection(
      reason:
        "certificate is valid for \(fields.hosts), not \(wanted); connect with one of its names, or "
        + "\(remedy)\(setting)"
    )
  }

  /// Nil when the certificate is valid at `now`, in seconds since 1970.
  static func outOfDate(_ certificate: NIOSSLCertificate, now: Int) -> CertificateRejection? {
    let what = "certificate has expired or is not yet valid: current time \(WallClock.text(now))"
    if now > certificate.notValidAfter {
      let end = WallClock.text(certificate.notValidAfter)
      return CertificateRejection(reason: what + " is after \(end); it must be renewed")
    }
    if now < certificate.notValidBefore {
      let start = WallClock.text(certificate.notValidBefore)
      return CertificateRejection(
        reason: what + " is before \(start); check the system clocks"
      )
    }
    return nil
  }
}
