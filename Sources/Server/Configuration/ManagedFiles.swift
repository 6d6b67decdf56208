/// The paths of the certificates and keys in the data directory of a member that has `ManagedSettings`.
package struct ManagedFiles: Hashable, Sendable {
  /// A certificate and its private key.
  package struct Pair: Hashable, Sendable {
    package let certificate: String
    package let key: String
  }

  package let directory: String

  package init(dataDirectory: String) {
    directory = "\(dataDirectory)/tls"
  }

  /// All generations of the authorities, with the keys that the member has.
  package var authorities: String { "\(directory)/authorities" }
  /// Signs the certificates with which members authenticate each other.
  package var peerAuthority: Pair { pair("peer-ca") }
  /// Signs the certificates of clients and of the members' client ports.
  package var clientAuthority: Pair { pair("client-ca") }
  /// The certificate and key that this member presents to other members.
  package var peer: Pair { pair("peer") }
  /// The certificate and key that this member presents to clients.
  package var server: Pair { pair("server") }

  private func pair(_ name: String) -> Pair {
    Pair(certificate: "\(directory)/\(name).pem", key: "\(directory)/\(name)-key.pem")
  }
}
