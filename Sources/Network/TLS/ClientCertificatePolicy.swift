import NIOSSL

/// What a client's certificate must be besides verified.
struct ClientCertificatePolicy: Sendable {
  var allowed = AllowedNames()
  var checksAddresses = false

  /// A client that is welcome.
  struct Client: Hashable {
    /// Nil when the certificate has none, and without a certificate.
    var commonName: String?
    /// One of these names must still be found to stand for the client's address; none: there is nothing
    /// to find out.
    var unprovenNames: [String] = []
  }

  /// Looks at a certificate that was verified, if the client showed one; `address` is
  /// where it comes from, nil on a unix socket. Throws why the client is refused.
  func check(
    _ presented: NIOSSLCertificate?,
    from address: String?,
    now: Int
  ) throws(CertificateRejection) -> Client {
    guard let presented else {
      guard allowed.isEmpty else {
        throw CertificateRejection(reason: "the client presented no certificate")
      }
      return Client()
    }
    // A resumed session is not verified anew.
    if let trouble = CertificateRejection.outOfDate(presented, now: now) { throw trouble }
    let fields: CertificateFields
    do {
      fields = try CertificateFields(presented)
    } catch {
      throw CertificateRejection(reason: "the client's certificate cannot be read: \(error)")
    }
    try allowed.check(fields)
    return Client(
      commonName: fields.subject.commonName,
      unprovenNames: try unproven(fields.hosts, address)
    )
  }

  /// The names that may stand for the address; none when it is named itself, or nothing is.
  private func unproven(
    _ hosts: HostNames,
    _ address: String?
  ) throws(CertificateRejection) -> [String] {
    guard checksAddresses, let address, !hosts.cover(address) else { return [] }
    guard hosts.addresses.isEmpty || !hosts.names.isEmpty else {
      throw CertificateRejection(
        reason: "certificate is valid for \(hosts.description), not \(address), the remote address"
      )
    }
    return hosts.names
  }
}

extension CertificateRejection {
  static func address(_ address: String, isNoneOf names: [String]) -> CertificateRejection {
    CertificateRejection(
      reason: "\(address.debugDescription) does not match any of DNSNames \(names): one of the "
        + "certificate's names must match the remote address in a forward or reverse DNS lookup"
    )
  }
}
