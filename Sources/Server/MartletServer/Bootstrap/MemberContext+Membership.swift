import MartletBase
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletReplica
import Synchronization

// Requests between members about the membership.
extension MemberContext {
  /// When the connection to a peer was made, in nanoseconds of the monotonic clock; nil while there
  /// is none.
  func connectedSince(_ id: MemberID) -> UInt64? {
    peers.connectedSince(id)
  }

  /// What this member knows of the cluster, for a peer that asks.
  var clusterState: Martletpb.ClusterStateResponse {
    let (members, current) = (status.memberList, status.current)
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
    state.v2Offer = v2Offer.withLock { $0 }
    return state
  }

  /// Asks the leader to promote a learner to a voter. Returns the leader's answer with this
  /// member's header.
  func promoteAtLeader(
    _ id: MemberID,
    _ leader: MemberID
  ) async throws(RPCError) -> Etcdserverpb.MemberPromoteResponse {
    let request = Etcdserverpb.MemberPromoteRequest(id: id.rawValue)
    let timeout = Duration.nanoseconds(Int64(clamping: settings.proposalTimeoutNanoseconds))
    var answer = try await peers.call(leader, timeout: timeout) {
      (peer, options) async throws(RPCError) in
      try await peer.memberPromote(request, options: options)
    }
    answer.header = memberHeader
    return answer
  }

  /// Promotes a learner to a voter at the request of a member that does not lead. Throws the status
  /// that the client of that member gets.
  func promote(
    _ request: Etcdserverpb.MemberPromoteRequest
  ) async throws(PeerRefusal) -> Etcdserverpb.MemberPromoteResponse {
    let id = MemberID(request.id)
    let refusal: RequestError? = await withCheckedContinuation { continuation in
      if !replica.post(.promotion(id) { continuation.resume(returning: $0) }) {
        continuation.resume(returning: .serverStopped)
      }
    }
    if let refusal {
      metrics.notePromotionFailed(refusal)
      throw RPCStatus(refusal)
    }
    let timeout = Duration.nanoseconds(Int64(clamping: settings.proposalTimeoutNanoseconds))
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

  /// The header of answers about members, which has no revision.
  var memberHeader: Etcdserverpb.ResponseHeader { responseHeader(revision: Revision(0)) }
}
