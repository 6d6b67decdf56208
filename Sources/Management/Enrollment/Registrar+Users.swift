import MartletBase
import MartletInternalProto
import MartletMember
package import MartletProto
package import MartletRPC
import MartletReplica

// The revocations that precede a change of users.
extension Registrar {
  /// Call it before a user is deleted.
  package func revokeCredentials(
    ofDeparting user: String,
    by actor: Martletpb.Actor
  ) async throws(RPCStatus) {
    // No certificate can have a longer name.
    guard user.utf8.count <= Self.userBytesMax else { return }
    let auth = member.status.auth.current
    guard let change = log.table.revocation(deleting: user, by: actor, auth: auth) else { return }
    try await log.commit(change)
  }

  /// Call it before a user is created or gets the root role, which would make the former credentials of that name valid again.
  /// The member must have caught up with a quorum.
  package func revokeFormerCredentials(of user: String) async throws(RPCStatus) {
    try await log.revokeOverdue(of: user)
  }
}
