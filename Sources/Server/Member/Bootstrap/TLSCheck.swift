import MartletConfiguration
import MartletMembership
import MartletTLS

/// The findings in the TLS files that the flags name. They are read before a start changes the data directory.
struct TLSCheck {
  /// Why no handshake with a peer could succeed. etcd and earlier releases accept some of these certificates.
  private var peerProblem: String?

  /// Throws if a file is invalid. A managed member has no such flags: it issues its certificates later.
  init(_ configuration: ResolvedConfiguration) throws(TLSError) {
    guard configuration.source.managed == nil else { return }
    try configuration.security?.checkFiles()
    guard let peers = configuration.peerSecurity, peers.listening.automatic == nil else { return }
    try peers.listening.checkFiles()
    let dialing = try ClientTLS(peers.dialing)
    guard configuration.advertisePeerURLs.allSatisfy(\.isSecure),
      !configuration.source.forceNewCluster
    else { return }
    var files: [String] = [configuration.source.peerTLS.certificateFile]
    if peers.listening.requiresClientCertificate { files.append(peers.dialing.certificateFile) }
    for file in files where peerProblem == nil {
      peerProblem = try dialing.defect(ofCertificateIn: file).map {
        "the other members would reject \(file): \($0)"
      }
    }
  }

  /// Throws if the member could not connect with peers. One that is alone needs no such connection.
  func requirePeers() throws(StartError) {
    if let peerProblem { throw .failed("\(peerProblem). The data directory is unchanged") }
  }
}
