package import MartletBase
package import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
package import MartletProto
package import MartletRPC
import MartletRPCServer
import MartletRaft
import MartletReplica

// The calls between members. A read replica lacks the authorities' keys, so voters issue its own certificates, and the
// tokens and certificates for its clients.
extension Registrar {
  var isReadReplica: Bool { member.status.memberList[member.memberID]?.isReadReplica == true }

  func delegate(
    _ request: Martletpb.DelegatedRequest
  ) async throws(RPCStatus) -> Martletpb.DelegatedResponse {
    do throws(RPCError) {
      return try await member.peers.call(member.status.current.leader, timeout: log.patience) {
        (peer, options) async throws(RPCError) in
        try await peer.issue(request, options: options)
      }
    } catch {
      throw error.status
    }
  }

  /// The member that calls. `commonName` is that of its managed peer certificate, which keeps a read replica from asking in
  /// the name of a voter, and excludes the old access of `martlet adopt`.
  private func caller(_ id: MemberID, commonName: String?) throws(RPCStatus) -> Member {
    let members = member.status.memberList
    let isReplicasName = members.members.contains { $0.isReadReplica && $0.knownName == commonName }
    guard let caller = members[id], caller.knownName == commonName,
      caller.isReadReplica || !isReplicasName
    else {
      throw RPCStatus(
        .permissionDenied,
        "the connection from member \(id) does not have that member's managed certificate"
      )
    }
    return caller
  }

  /// Responds to a member that lacks keys or certificates.
  package func respond(
    to request: Martletpb.MemberCredentialsRequest,
    from id: MemberID,
    commonName: String?
  ) throws(RPCStatus) -> Martletpb.MemberCredentials {
    let caller = try caller(id, commonName: commonName)
    keeper.follow()
    return try credentials(request, name: caller.knownName, isReadReplica: caller.isReadReplica)
  }

  /// Responds to `delegate`.
  package func respond(
    to request: Martletpb.DelegatedRequest,
    from id: MemberID,
    commonName: String?
  ) async throws(RPCStatus) -> Martletpb.DelegatedResponse {
    _ = try caller(id, commonName: commonName)
    guard !isReadReplica else { throw .unavailable("a read replica cannot issue credentials") }
    if let failure = await member.linearizableReadFailure() { throw RPCStatus(failure) }
    let actor = request.actor ?? .init()
    if let invitation = request.invite {
      return .init(invite: try await invite(invitation, by: actor))
    }
    if let renewal = request.renewal {
      return .init(renewal: try await renewCertificate(renewal, of: actor))
    }
    return .init(certificate: try await issueCertificate(request.certificate ?? .init(), by: actor))
  }
}
