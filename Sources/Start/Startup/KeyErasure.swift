package import Logging
import MartletBase
package import MartletConfiguration
import MartletEnrollment
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletRepair
import MartletStartRules
import MartletTLS

/// Erases the private keys of a managed member that has stopped because it was removed.
package struct KeyErasure: Sendable {
  private let configuration: ResolvedConfiguration
  private let logger: Logger

  private static let timeout = Duration.seconds(5)

  package init(_ configuration: ResolvedConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = logger
  }

  /// The member's files must be closed. Logs the outcome.
  package func run() async {
    guard let managed = configuration.source.managed else { return }
    let files = ManagedFiles(dataDirectory: configuration.dataDirectoryPath)
    let certificates = ManagedCertificates(managed, files: files, name: configuration.source.name)
    do {
      guard let known = try await confirmedRemoval() else {
        return warn("its peers do not confirm the removal, or a recovery has removed a quorum")
      }
      let keptFile: String? = try await certificates.erase(recording: known)
      var fields: Logger.Metadata = ["directory": "\(files.directory)"]
      fields["remaining-credentials"] = keptFile.map { "\($0)" }
      logger.notice("erased the keys of the removed member", metadata: fields)
    } catch {
      warn("\(error)")
    }
  }

  private func warn(_ cause: String) {
    logger.warning(
      "the removed member still has its keys",
      metadata: [
        "cause": "\(cause)",
        "fix": "delete \(configuration.dataDirectoryPath) when the cluster works without it",
      ]
    )
  }

  /// The member list with this member's removal; nil without firm evidence.
  private func confirmedRemoval() async throws -> KnownMembers? {
    guard var known = KnownMembers(dataDirectory: configuration.dataDirectoryPath) else {
      return nil
    }
    if known.isRemoved { return known }
    guard try await isConfirmedByPeer(known) else { return nil }
    try known.table.remove(known.memberID)
    return known
  }

  private func isConfirmedByPeer(_ known: KnownMembers) async throws -> Bool {
    let tls: ReloadingClientTLS? = try configuration.makePeerTLS(logger: logger)?.client
    let source: String? = configuration.source.peerSourceAddress
    let urls: [ServerURL] = known.table.voters.filter { $0.id != known.memberID }
      .flatMap { PeerAddress($0).urls }
    return await withTaskGroup(of: Bool.self) { group in
      for url in urls {
        group.addTask {
          let response: Martletpb.ClusterStateResponse? = try? await PeerTransport.clusterState(
            at: url,
            tls: tls,
            from: source,
            timeout: Self.timeout
          )
          guard let response else { return false }
          return RemovalEvidence.isFirm(response, for: known.memberID, known: known.table)
        }
      }
      defer { group.cancelAll() }
      return await group.contains(true)
    }
  }
}
