import MartletBase

/// The membership in force and what a leader knows of each member, this one included, in the order of
/// their IDs.
struct Peers: Sendable {
  private(set) var confState = ConfState()
  var progress: [Progress] = []

  init(_ confState: ConfState, next: LogIndex) {
    update(confState, next: next)
  }

  /// Puts another membership into force. Members that stay keep their progress; the leader probes new
  /// ones from `next` on.
  mutating func update(_ new: ConfState, next: LogIndex) {
    progress = (new.voters + new.learners).sorted().map { id in
      var member = position(of: id).map { progress[$0] } ?? Progress(id, next: next)
      member.isLearner = new.learners.contains(id)
      return member
    }
    confState = new
  }

  func position(of id: MemberID) -> Int? {
    var low = 0
    var high = progress.count
    while low < high {
      let middle = (low + high) / 2
      if progress[middle].id < id { low = middle + 1 } else { high = middle }
    }
    return low < progress.count && progress[low].id == id ? low : nil
  }

  func isVoter(_ id: MemberID) -> Bool {
    position(of: id).map { !progress[$0].isLearner } ?? false
  }

  var quorum: MajorityQuorum { MajorityQuorum(confState.voters) }

  /// The highest index that a quorum holds durably.
  func quorumMatch() -> LogIndex {
    LogIndex(
      quorum.agreed { id in position(of: id).map { progress[$0].match.rawValue } ?? 0 }
    )
  }

  /// The highest read round that a quorum has answered.
  func quorumReadRound() -> UInt64 {
    quorum.agreed { id in position(of: id).map { progress[$0].readRound } ?? 0 }
  }

  /// Whether messages came from a quorum since the last check.
  func isQuorumActive() -> Bool {
    quorum.result { id in position(of: id).map { progress[$0].isRecentlyActive } ?? false } == .won
  }
}
