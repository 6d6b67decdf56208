import MartletBase
import MartletMember
import MartletMembership
import MartletPeer
package import MartletProto
package import MartletRPC
import MartletRaft
import MartletReplica

// A read replica lacks the authorities' keys, so the leader issues tokens and certificates for its clients.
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

  package func respond(
    to request: Martletpb.DelegatedRequest
  ) async throws(RPCStatus) -> Martletpb.DelegatedResponse {
    guard !isReadReplica else { throw .unavailable("a read replica cannot issue credentials") }
    if let failure = await member.linearizableReadFailure() { throw RPCStatus(failure) }
    let actor = request.actor ?? .init()
    if let invitation = request.invite {
      return .init(invite: try await invite(invitation, by: actor))
    }
    return .init(certificate: try await issueCertificate(request.certificate ?? .init(), by: actor))
  }
}
