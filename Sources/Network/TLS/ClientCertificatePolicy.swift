import MartletX509

/// The requirements for a client's certificate, in addition to its verification.
struct ClientCertificatePolicy: Sendable {
  var allowed = AllowedNames()
  var checksAddresses = false

  /// An accepted client.
  struct Client: Hashable {
    /// Nil when the certificate has none, and without a certificate.
    var commonName: String?
    /// One of these names must still be resolved to the client's address. Empty if no lookup is
    /// needed.
    var unprovenNames: [String] = []
  }

  /// Checks a verified certificate, if the client presented one. `address` is the client's, or nil
  /// on a unix socket. Throws the reason for a rejection.
  func check(
    _ presented: Certificate?,
    from address: String?,
    now: Int
  ) throws(CertificateRejection) -> Client {
    guard let presented else {
      guard allowed.isEmpty else {
        throw CertificateRejection(reason: "the client presented no certificate")
      }
      return Client()
    }
    // A resumed session is not verified again.
    if let trouble = CertificateRejection.outOfDate(presented, now: now) { throw trouble }
    try allowed.check(presented)
    return Client(
      commonName: presented.subject.commonName,
      unprovenNames: try unproven(presented.hosts, address)
    )
  }

  /// The names that may resolve to the address. Empty when the certificate has the address itself,
  /// or has no names.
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
