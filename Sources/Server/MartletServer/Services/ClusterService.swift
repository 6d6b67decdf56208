import MartletBase
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRPC
import MartletRaft
import MartletReplica

/// The Cluster service of one event loop. Changes go through the log. Before that, each is checked for what
/// only the member that was asked can know, such as its connections.
final class ClusterMemberService: ClusterService {
  private let loop: RequestLoop

  init(loop: RequestLoop) {
    self.loop = loop
  }

  func callCancelled(_ call: ServerCall) {
    loop.responder.callCancelled(call.id)
  }

  func memberList(
    _ request: IncomingMessage<Etcdserverpb.MemberListRequest.View>,
    _ call: ServerCall
  ) {
    if request.view.linearizable && !loop.shared.status.readsAreLocal {
      return loop.reads.whenLinearizable(.memberList, call)
    }
    loop.responder.answer(call) { (reply: inout ByteWriter) throws(StoreError) in
      loop.shared.encodeMemberList(into: &reply)
    }
  }

  func memberAdd(
    _ request: IncomingMessage<Etcdserverpb.MemberAddRequest.View>,
    _ call: ServerCall
  ) {
    let isLearner = request.view.isLearner
    let id: MemberID
    let urls: [String]
    do throws(RequestError) {
      urls = try Self.peerURLs(Etcdserverpb.MemberAddRequest(request.view).peerURLs)
      try loop.shared.checkAdding(peerURLs: urls, isLearner: isLearner)
      // The ID depends on the clock of this member; all others take it from the entry.
      id = .added(peerURLs: urls, unixTimeSeconds: SystemTime.wallNanoseconds / 1_000_000_000)
    } catch {
      return call.finish(RPCStatus(error))
    }
    propose(.add(peerURLs: urls, isLearner: isLearner), id, call)
  }

  func memberRemove(
    _ request: IncomingMessage<Etcdserverpb.MemberRemoveRequest.View>,
    _ call: ServerCall
  ) {
    let id = MemberID(request.view.id)
    do throws(RequestError) {
      try loop.shared.checkRemoving(id)
    } catch {
      return call.finish(RPCStatus(error))
    }
    propose(.remove, id, call)
  }

  func memberUpdate(
    _ request: IncomingMessage<Etcdserverpb.MemberUpdateRequest.View>,
    _ call: ServerCall
  ) {
    let urls: [String]
    do throws(RequestError) {
      guard loop.shared.status.memberList[MemberID(request.view.id)] != nil else {
        throw .memberNotFound
      }
      urls = try Self.peerURLs(Etcdserverpb.MemberUpdateRequest(request.view).peerURLs)
    } catch {
      return call.finish(RPCStatus(error))
    }
    propose(.update(peerURLs: urls), MemberID(request.view.id), call)
  }

  func memberPromote(
    _ request: IncomingMessage<Etcdserverpb.MemberPromoteRequest.View>,
    _ call: ServerCall
  ) {
    let id = MemberID(request.view.id)
    let status = loop.shared.status.current
    if status.role == .leader || status.leader == .none { return propose(.promote, id, call) }
    promoteAtLeader(id, status.leader, call)
  }

  /// Has the leader propose the promotion, because only the leader knows how far the learner's log goes.
  private func promoteAtLeader(_ id: MemberID, _ leader: MemberID, _ call: ServerCall) {
    let (loop, callID) = (loop, call.id)
    let shared = loop.shared
    Task {
      do throws(RPCError) {
        let answer = try await shared.promoteAtLeader(id, leader)
        loop.calls.withCall(callID) { $0.respond { answer.encode(into: &$0) } }
      } catch {
        loop.calls.finishCall(callID, error.status)
      }
    }
  }

  private func propose(_ kind: MembershipChange.Kind, _ id: MemberID, _ call: ServerCall) {
    guard id != .none else { return call.finish(RPCStatus(.memberNotFound)) }
    loop.proposals.send(
      MembershipChange(kind, id, learnersMax: loop.shared.settings.learnersMax),
      call
    )
  }

  /// Checks peer URLs and returns them in the form that the member table keeps.
  private static func peerURLs(_ texts: [String]) throws(RequestError) -> [String] {
    guard texts.count <= MemberTable.urlCountMax, let urls = try? ServerURL.list(texts) else {
      throw .badMemberURLs
    }
    return urls.map(\.description)
  }
}

extension MemberContext {
  /// How long a member must have been connected to count as healthy.
  private static let healthyNanoseconds: UInt64 = 5_000_000_000

  /// Throws when adding a member, which has not started yet, could cost the quorum. That is checked for a
  /// learner, too, since it is going to be a voter.
  func checkAdding(peerURLs: [String], isLearner: Bool) throws(RequestError) {
    guard settings.isReconfigurationStrict else { return }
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
  func checkRemoving(_ id: MemberID) throws(RequestError) {
    guard settings.isReconfigurationStrict else { return }
    let members = status.memberList
    if let member = members[id], member.isLearner { return }
    guard members.allowsRemoving(id) else { throw .notEnoughStarted }
    // A member that is down does not belong to the quorum at work, so its removal does not weaken that.
    if id != memberID && connectedSince(id) == nil { return }
    let voters = members.voters
    let healthy = voters.count { isHealthy($0.id) }
    guard healthy - 1 >= 1 + (voters.count - 1) / 2 || voters.count == 1 else { throw .unhealthy }
  }

  private func isHealthy(_ id: MemberID) -> Bool {
    if id == memberID { return true }
    guard let since = connectedSince(id) else { return false }
    return since + Self.healthyNanoseconds <= MonotonicTime.now.nanoseconds
  }
}

extension MemberContext {
  /// Writes a whole `MemberListResponse`.
  func encodeMemberList(into reply: inout ByteWriter) {
    var response = Etcdserverpb.MemberListResponse()
    response.header = memberHeader
    response.members = status.memberList.members.map { Etcdserverpb.Member($0) }
    response.encode(into: &reply)
  }

  /// The header as a message, for responses that are encoded as a whole.
  var responseHeader: Etcdserverpb.ResponseHeader {
    responseHeader(revision: store.currentRevision)
  }

  func responseHeader(revision: Revision) -> Etcdserverpb.ResponseHeader {
    Etcdserverpb.ResponseHeader(
      clusterID: clusterID.rawValue,
      memberID: memberID.rawValue,
      revision: revision.rawValue,
      raftTerm: status.raftTerm.rawValue
    )
  }
}
