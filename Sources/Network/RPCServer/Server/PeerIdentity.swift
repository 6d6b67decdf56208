/// The identity that a client has proved by its certificate. It is a user event, which the TLS
/// handlers fire into the pipeline of a new connection after the handshake and before the first
/// byte is read.
///
/// It is fired only if the certificate was verified and certificates are to identify users. The
/// name becomes `ServerCall.peerCommonName`.
package struct PeerIdentity: Sendable {
  /// Empty when the certificate has none.
  package let commonName: String
  /// In lowercase hexadecimal.
  package let serial: String

  /// The common name; nil when the certificate has none.
  package var userName: String? { commonName.isEmpty ? nil : commonName }

  package init(commonName: String, serial: String) {
    self.commonName = commonName
    self.serial = serial
  }
}
