import MartletBase
import MartletMembership
import MartletRaft

/// Decides whether a learner may become a voter, from the leader's view of the replication.
struct PromotionRules {
  /// A learner is ready when it has this share of the leader's log.
  private static let readyShare = 0.9
  /// A learner is promoted without a request, or to be the second voter, only if it lacks no more than this many entries.
  private static let lagEntriesMax: UInt64 = 1000

  let leader: MemberID
  let members: MemberTable
  let progress: [Progress]

  /// Throws the reason to refuse a requested promotion.
  func check(_ id: MemberID, isStrict: Bool) throws(RequestError) {
    guard members[id] != nil, let learner = progress(of: id) else { throw .memberNotFound }
    guard members[id]?.isReadReplica == false else { throw .readReplicaNotPromotable }
    guard isReady(learner) else { throw .learnerNotReady }
    if isStrict, !members.allowsPromoting(id) { throw .notEnoughStarted }
    if isStrict, !keepsUp(learner), !hasQuorumWithoutNewVoter { throw .learnerNotReady }
  }

  /// A learner that has stopped after catching up, or whose disk has failed, would raise the quorum without contributing to it.
  private func keepsUp(_ learner: Progress) -> Bool {
    learner.state == .replicate && !learner.declinesLeadership
  }

  private var hasQuorumWithoutNewVoter: Bool {
    let replicating: Int = members.voters.count {
      $0.id == leader || progress(of: $0.id)?.state == .replicate
    }
    return replicating > (members.voters.count + 1) / 2
  }

  /// The first learner that can be promoted without a request.
  func candidate(commit: LogIndex) -> MemberID? {
    members.promotableLearners.first { member in
      guard member.isStarted, let learner = progress(of: member.id) else { return false }
      return learner.isRecentlyActive && keepsUp(learner) && isReady(learner)
        && learner.match + Self.lagEntriesMax >= commit && members.allowsPromoting(member.id)
    }?.id
  }

  private func progress(of id: MemberID) -> Progress? { progress.first { $0.id == id } }

  private func isReady(_ learner: Progress) -> Bool {
    let own = progress(of: leader)?.match ?? .zero
    // No write could be committed until a second voter has caught up.
    guard members.voters.count > 1 || learner.match + Self.lagEntriesMax >= own else {
      return false
    }
    return Double(learner.match.rawValue) >= Double(own.rawValue) * Self.readyShare
  }
}
