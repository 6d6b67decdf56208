package import MartletBase
import MartletConfiguration
package import MartletInternalProto
import MartletMembership
package import MartletPeer
package import MartletProto
package import MartletRPC
import MartletRPCServer
import MartletRaft
package import MartletReplica
import MartletTelemetry
import MartletThreads

// Membership changes, and requests between members about them.
extension LocalMember {
  /// How long a member must have been connected to count as healthy.
  private static let healthyNanoseconds: UInt64 = 5_000_000_000

  /// Throws when adding a member, which has not started yet, could cost the quorum. That is checked for a
  /// learner, too, since it is going to be a voter.
  package func checkAdding(peerURLs: [String], isLearner: Bool) throws(RequestError) {
    let members = status.memberList
    let isSafe = isLearner || members.allowsAddingVoter
    let healthy = members.voters.count { isHealthy($0.id) }
    if isSafe && members.allowsAdding(beside: healthy) { return }
    // A request that adds a member again gets that error, as it does when all members are healthy: there it
    // is found when the entry is applied.
    guard !members.hasMember(at: peerURLs) else { throw .peerURLExists }
    throw isSafe ? .unhealthy : .notEnoughStarted
  }

  /// Throws when the remaining voters could be without a quorum.
  package func checkRemoving(_ id: MemberID) throws(RequestError) {
    let members = status.memberList
    if let member = members[id], member.isLearner { return }
    guard members.allowsRemoving(id) else { throw .notEnoughStarted }
    // A member that is down does not contribute to the active quorum, so its removal does not
    // weaken it.
    if id != memberID && peers.connectedSince(id) == nil { return }
    let voters = members.voters
    let healthy = voters.count { isHealthy($0.id) }
    guard healthy - 1 >= 1 + (voters.count - 1) / 2 || voters.count == 1 else { throw .unhealthy }
  }

  private func isHealthy(_ id: MemberID) -> Bool {
    if id == memberID { return true }
    guard let since = peers.connectedSince(id) else { return false }
    return since + Self.healthyNanoseconds <= MonotonicTime.now.nanoseconds
  }

  /// A read replica may have a key because of its location, so that says nothing about the cluster.
  package var requiresKeyOfNewMembers: Bool {
    let isReadReplica: Bool = status.memberList[memberID]?.isReadReplica == true
    return status.settings.requiresKeyOfNewMembers(isEncrypted: isEncrypted && !isReadReplica)
  }

  /// This member's view of the cluster, for a peer's request.
  package var clusterState: Martletpb.ClusterStateResponse {
    let members = status.memberList
    let current = status.current
    var state = Martletpb.ClusterStateResponse()
    state.clusterID = members.clusterID.rawValue
    state.memberID = memberID.rawValue
    state.serverVersion = Version.etcdCompatible
    state.clusterVersion = members.clusterVersion
    state.members = members.members.map { Membershippb.Member($0) }
    state.removedIDs = members.removedIDs.map(\.rawValue)
    state.leaderID = current.leader.rawValue
    state.appliedIndex = current.applied.rawValue
    state.clock = SystemTime.wallNanoseconds
    state.locations = peers.locations
    state.nearPeerIDs = peers.nearPeers.map(\.rawValue)
    state.requiresEncryption = requiresKeyOfNewMembers
    return state
  }

  /// Asks the leader to promote a learner to a voter. Returns the leader's response with this
  /// member's header.
  package func promoteAtLeader(
    _ id: MemberID,
    _ leader: MemberID
  ) async throws(RPCError) -> Etcdserverpb.MemberPromoteResponse {
    let request = Etcdserverpb.MemberPromoteRequest(id: id.rawValue)
    let timeout = Duration.nanoseconds(Int64(clamping: proposalTimeoutNanoseconds))
    var answer = try await peers.call(leader, timeout: timeout) {
      (peer, options) async throws(RPCError) in
      try await peer.memberPromote(request, options: options)
    }
    answer.header = memberHeader
    return answer
  }

  /// Promotes a learner to a voter at the request of a member that does not lead. Throws the status
  /// that the client of that member gets.
  package func promote(
    _ request: Etcdserverpb.MemberPromoteRequest
  ) async throws(PeerRefusal) -> Etcdserverpb.MemberPromoteResponse {
    let id = MemberID(request.id)
    let refusal = await replica.ask(ifStopped: .serverStopped) { .promotion(id, $0) }
    if let refusal {
      metrics.notePromotionFailed(refusal)
      throw RPCStatus(refusal)
    }
    let timeout = Duration.nanoseconds(Int64(clamping: proposalTimeoutNanoseconds))
    let isDone = await status.wait(atMost: timeout) { [status] in
      status.memberList[id]?.isLearner != true
    }
    guard isDone else { throw RPCStatus(.timeout) }
    let members = status.memberList
    guard members[id] != nil else { throw RPCStatus(.memberNotFound) }
    return Etcdserverpb.MemberPromoteResponse(
      header: memberHeader,
      members: members.members.map { Etcdserverpb.Member($0) }
    )
  }

  /// The header of membership responses, which has no revision.
  package var memberHeader: Etcdserverpb.ResponseHeader { responseHeader(revision: Revision(0)) }
}
