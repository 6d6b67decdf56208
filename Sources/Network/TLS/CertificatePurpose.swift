import MartletX509

/// The purpose for which a certificate is presented, by the name of its extended key usage.
package enum CertificatePurpose: String, Sendable {
  case server = "serverAuth"
  case client = "clientAuth"

  /// Whether a certificate, or those that it has signed, may be used for this. libcrypto's own purposes are stricter than
  /// etcd: they reject `anyExtendedKeyUsage`, and consult Netscape's extensions.
  func allows(_ certificate: Certificate) -> Bool {
    certificate.extendedKeyUsage?.contains { $0 == rawValue || $0 == "anyExtendedKeyUsage" } ?? true
  }
}
