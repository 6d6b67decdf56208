import Logging
import MartletConfiguration
import MartletEnrollment
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletReplica
import MartletStartup
import MartletTLS
import MartletThreads

/// The certificates of a member's ports, and the jobs that keep them current.
struct MemberTLS: Sendable {
  /// Nil if the client port has no TLS, and for an automatic certificate until `createAutomatic`.
  private(set) var client: ServerTLS?
  /// For the old client listeners, while `martlet adopt` keeps them.
  let formerClient: ServerTLS?
  let peer: PeerTLS?
  /// Nil unless the member issues its own certificates.
  let renewer: CertificateRenewer?
  private let configuration: ResolvedConfiguration
  /// The directory of automatic certificates.
  private let fixtures: String

  /// For the log and the metrics. Each report makes its own check.
  private static let handshakeCheckInterval: Duration = .seconds(60)

  /// Reads the files of the client port. `start` has prepared the peer port, with which it asks other members.
  init(_ start: MemberStart) throws {
    configuration = start.configuration
    peer = start.peerTLS
    renewer = start.renewer
    let fixtures: String = "\(configuration.dataDirectoryPath)/fixtures/client"
    self.fixtures = fixtures
    if let security = configuration.security, security.automatic == nil {
      let client: ServerTLS = try security.makeTLS(directory: fixtures, logger: start.logger)
      try start.renewer?.supply(client)
      self.client = client
    }
    formerClient = try configuration.oldAccess?.security?
      .makeTLS(directory: fixtures, logger: start.logger)
  }

  /// A self-signed certificate is written to the data directory, so call this only when the member's files are open.
  mutating func createAutomatic(logger: Logger) throws {
    guard let security = configuration.security, security.automatic != nil else { return }
    client = try security.makeTLS(directory: fixtures, logger: logger)
  }

  var safeguards: Safeguards {
    configuration.oldAccess == nil
      ? Safeguards(configuration.source, client: client, peer: peer?.server)
      : Safeguards(configuration.source, client: formerClient, peer: peer?.server.former)
  }

  func makeExpiry() -> CertificateExpiry {
    CertificateExpiry(
      client: client,
      formerClient: formerClient,
      peer: peer?.server,
      peerDialing: peer?.client,
      renewer: renewer
    )
  }

  func jobs(of member: LocalMember, _ expiry: CertificateExpiry) -> [BackgroundJobs.Job] {
    var jobs: [BackgroundJobs.Job] = []
    if let client { jobs.append { await client.watchFiles() } }
    if let formerClient { jobs.append { await formerClient.watchFiles() } }
    if let peer {
      jobs.append { await peer.watchFiles() }
      jobs.append {
        while await Task.pause(for: Self.handshakeCheckInterval) {
          await member.peers.checkHandshakes()
        }
      }
    }
    if let renewer { jobs.append { await renew(with: renewer, member) } }
    if client != nil || peer != nil { jobs.append { await expiry.run(member.logger) } }
    return jobs
  }

  private func renew(with renewer: CertificateRenewer, _ member: LocalMember) async {
    let source: ServerConfiguration = configuration.source
    let status: PublishedStatus = member.status
    await renewer.run {
      // Learners reject most requests, and read replicas may be distant or slow. The member list has this member's former URLs
      // until it has published the current ones.
      let listed: [String] = status.memberList.voters.flatMap {
        $0.id == member.memberID ? source.advertiseClientURLs : $0.clientURLs
      }
      return source.managed?.endpoints(among: listed) ?? listed
    } isRevoked: {
      status.credentials.requiresReplacement(of: $0, canRecord: status.role.mayPropose)
    } lineage: {
      member.peers.configuration.incarnations.table.presumedLineage
    }
  }
}
