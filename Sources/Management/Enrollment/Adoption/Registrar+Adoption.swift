import Logging
import MartletBase
import MartletConfiguration
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletReplica

extension Registrar {
  /// A new member could not reach those with the old access, and they could not fetch new keys.
  func refuseDuringAdoption(_ action: String) throws(RPCStatus) {
    guard settings.keepsOldAccess else { return }
    throw RPCStatus(
      .failedPrecondition,
      "cannot \(action) until `martlet adopt` is finished; `martletctl status` prints the next step"
    )
  }

  /// Gives its credentials to a member that is already in the cluster. The request can be repeated until that member has
  /// restarted, when it revokes the token.
  func adopt(
    _ id: MemberID,
    _ request: Martletpb.JoinRequest,
    _ invitation: Invitation
  ) async throws(RPCStatus) -> Martletpb.JoinResponse {
    func refusal(_ reason: String) -> RPCStatus { RPCStatus(.failedPrecondition, reason) }
    guard await member.linearizableReadFailure() == nil else {
      throw .unavailable("the cluster has no quorum; see `martletctl status`")
    }
    guard let caller = member.status.memberList[id], caller.name == request.name else {
      throw refusal(
        "the token's cluster has no such member. Check --data-dir; the token is still valid"
      )
    }
    // Otherwise a stolen token would yield the keys without leaving a trace in the member list.
    guard settings.keepsOldAccess else {
      throw refusal("the token's cluster is already managed. Replace the member instead")
    }
    _ = try await recordedAuthorities()
    let auth = member.status.auth.current
    guard !log.table.isRevoked(token: invitation.memberID.rawValue, auth: auth) else {
      throw RPCStatus(
        .permissionDenied,
        "the token has been used or revoked. Get a new one from `martletctl member invite`"
      )
    }
    guard caller.isReadReplica || !invitation.isReadReplica else {
      throw refusal("the token is for a read replica, but this member is not one")
    }
    var response = Martletpb.JoinResponse()
    response.header = member.memberHeader
    response.memberID = id.rawValue
    response.credentials = try credentials(
      request.credentials ?? .init(),
      name: caller.name,
      isReadReplica: caller.isReadReplica
    )
    response.certificateSeconds = settings.certificateValidity.components.seconds
    member.logger.notice(
      "redeemed a token for the adoption of a member",
      metadata: ["member-id": "\(id)", "name": "\(caller.name)", "token": "\(invitation.memberID)"]
    )
    return response
  }
}
