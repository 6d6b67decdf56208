import MartletConfiguration
import MartletCrypto
import MartletProto
import MartletTLS

/// The two certificate authorities of a managed cluster, with their keys. Every member has both.
struct Authorities: Sendable {
  let peer: CertificateAuthority
  let client: CertificateAuthority

  /// The authorities of a new cluster.
  init() throws(TLSError) {
    // martletctl recognizes its cluster by the issuer's name, so that must be unique.
    let suffix = String(UInt64.random(in: 0 ... .max), radix: 16)
    peer = try .generate(name: "Martlet peer authority \(suffix)")
    client = try .generate(name: "Martlet client authority \(suffix)")
  }

  init(_ files: ManagedFiles) throws(TLSError) {
    let (peer, client) = (files.peerAuthority, files.clientAuthority)
    self.peer = try CertificateAuthority(certificateFile: peer.certificate, keyFile: peer.key)
    self.client = try CertificateAuthority(certificateFile: client.certificate, keyFile: client.key)
  }

  init(_ response: Martletpb.JoinResponse) throws(TLSError) {
    let (peer, client) = (response.peerAuthority ?? .init(), response.clientAuthority ?? .init())
    self.peer = try CertificateAuthority(certificate: peer.certificate, key: peer.key)
    self.client = try CertificateAuthority(certificate: client.certificate, key: client.key)
  }

  func write(to files: ManagedFiles) throws(TLSError) {
    for (authority, pair) in [(peer, files.peerAuthority), (client, files.clientAuthority)] {
      try authority.write(certificateFile: pair.certificate, keyFile: pair.key)
    }
  }

  /// Signs invitations. All members derive the same key.
  var invitationKey: SecretKey {
    let digest = Digest.of(Array(peer.key.filter { !$0.isWhitespace }.utf8), .sha256)
    guard let key = SecretKey(digest) else { preconditionFailure("SHA-256 has 32 bytes") }
    return key
  }
}
