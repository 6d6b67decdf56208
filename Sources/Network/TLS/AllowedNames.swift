import MartletX509

/// The names that a certificate must match, in addition to being verified. Empty: any name.
struct AllowedNames: Hashable, Sendable {
  /// One common name, or several separated by commas.
  var commonName = ""
  /// The certificate must be valid for one of these.
  var hosts: [String] = []

  /// etcd's message for a valid certificate whose name is not allowed.
  private static let isRefused = "client certificate authentication failed"

  var isEmpty: Bool { commonName.isEmpty && hosts.isEmpty }

  /// A name may itself contain a comma, so the whole setting matches too.
  private func allows(commonName name: String) -> Bool {
    name == commonName || commonName.split(separator: ",").contains { $0 == name }
  }

  /// Throws if the certificate's names are not allowed.
  func check(_ certificate: Certificate) throws(CertificateRejection) {
    let name = certificate.subject.commonName
    guard commonName.isEmpty || name.map(allows(commonName:)) == true else {
      throw CertificateRejection(
        reason:
          "\(Self.isRefused): its common name is \(name?.debugDescription ?? "missing"), but only "
          + "\(commonName.debugDescription) is allowed"
      )
    }
    guard hosts.isEmpty || hosts.contains(where: { certificate.hosts.cover($0) }) else {
      throw CertificateRejection(
        reason: "\(Self.isRefused): it matches none of the allowed host names; it is valid for "
          + certificate.hosts.description
      )
    }
  }
}
