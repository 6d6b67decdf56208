import MartletConfiguration
import MartletMembership
import MartletTLS

/// The findings in the TLS files that the flags name. They are read before a start changes the data directory.
struct TLSCheck {
  /// A certificate that etcd's peers accept, but with which Martlet's cannot complete a handshake.
  private var unusablePeerFile: String?

  /// Throws if a file is invalid. A managed member has no such flags: it issues its certificates later.
  init(_ configuration: ResolvedConfiguration) throws(TLSError) {
    guard configuration.source.managed == nil else { return }
    _ = try configuration.security?.readCertificate()
    guard let peers = configuration.peerSecurity,
      let listening = try peers.listening.readCertificate()
    else { return }
    let dialing: CertificateSummary? = try ClientTLS(peers.dialing).certificates.presented.first
    guard configuration.advertisePeerURLs.allSatisfy(\.isSecure),
      !configuration.source.forceNewCluster
    else { return }
    if !listening.maySignHandshakes {
      unusablePeerFile = configuration.source.peerTLS.certificateFile
    } else if peers.listening.requiresClientCertificate, dialing?.maySignHandshakes == false {
      unusablePeerFile = peers.dialing.certificateFile
    }
  }

  /// Throws if the member could not connect with peers. One that is alone needs no such connection.
  func requirePeers() throws(StartError) {
    guard let file = unusablePeerFile else { return }
    throw .failed(
      "the other members would reject \(file), because its keyUsage lacks digitalSignature; reissue "
        + "it with that usage, which etcd accepts too. The data directory is unchanged"
    )
  }
}
