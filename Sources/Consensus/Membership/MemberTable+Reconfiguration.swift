package import MartletBase

// The conditions of `--strict-reconfig-check`, which are checked before a change is proposed: a quorum
// of the new voters must have started. A voter counts as started once it has published its name.
// Whether it can be reached at the moment is not known here; the caller checks that.
extension MemberTable {
  /// Whether a quorum of started voters remains when a voter is added that has not started yet.
  ///
  /// A cluster of one may always grow: it is healthy, and could not grow otherwise.
  package var allowsAddingVoter: Bool {
    let started = startedVoterCount(except: nil)
    let voterCount = voters.count + 1
    if started == 1 && voterCount == 2 { return true }
    return started >= voterCount / 2 + 1
  }

  /// Whether `healthyVoters` are still a quorum when a new voter is added that has not started yet. A
  /// cluster of one may always grow.
  package func allowsAdding(beside healthyVoters: Int) -> Bool {
    let voterCount = voters.count
    return voterCount == 1 || healthyVoters >= (voterCount + 1) / 2 + 1
  }

  /// Whether one of the URLs belongs to a member.
  package func hasMember(at peerURLs: [String]) -> Bool {
    members.contains { member in member.peerURLs.contains { peerURLs.contains($0) } }
  }

  /// Whether a quorum of started voters remains when `learner` becomes a voter.
  package func allowsPromoting(_ learner: MemberID) -> Bool {
    let isStarted = self[learner]?.isStarted ?? false
    let started = startedVoterCount(except: nil) + (isStarted ? 1 : 0)
    return started >= (voters.count + 1) / 2 + 1
  }

  /// Whether a quorum of the remaining voters has started when `id` is removed; never true for the last
  /// voter. A learner may always be removed.
  package func allowsRemoving(_ id: MemberID) -> Bool {
    if let member = self[id], member.isLearner { return true }
    let staying = voters.filter { $0.id != id }.count
    return startedVoterCount(except: id) >= staying / 2 + 1
  }

  private func startedVoterCount(except id: MemberID?) -> Int {
    members.filter { !$0.isLearner && $0.isStarted && $0.id != id }.count
  }
}
