import DequeModule
import MartletBase
import MartletInjection

extension RaftNode {
  /// Sums over more entries are not checked, so that the cost of a check does not grow with the log.
  private static let summedEntriesMax: UInt64 = 8

  /// Does nothing in a release build. An injected bug is left to the simulator's checks.
  @inline(__always)
  func assertInvariants() {
    assert(InjectedBug.isAnyOn || findFault() == nil, findFault() ?? "")
  }

  /// Describes a broken invariant; nil if there is none. They hold between any two calls, whatever the peers send.
  package func findFault() -> String? {
    if let fault = log.findFault() { return fault }
    if log.lastTerm > term { return "the log has term \(log.lastTerm) in term \(term)" }
    if log.applied < log.offset, installing == nil { return "unapplied entries were compacted" }
    if awaitsSnapshot, log.lastIndex > .zero {
      return "a member that awaits a snapshot has entries"
    }
    let written: HardState = handedHardState
    if term < written.term || log.committed < written.commit {
      return "term \(term) or commit index \(log.committed) is below \(written)"
    }
    if term == written.term, written.vote != .none, vote != written.vote {
      return "the vote of term \(term) has changed from \(written.vote) to \(vote)"
    }
    if peers.progress.count != confState.voters.count + confState.learners.count {
      return "the progress does not match \(confState)"
    }
    if role == .leader || role == .candidate {
      if vote != id { return "the \(role) has voted for \(vote)" }
      if isSilent || !repairAllowsCampaign || installing != nil {
        return "the \(role) may lack committed entries"
      }
    }
    return role == .leader ? findLeaderFault() : findFollowerFault()
  }

  private func findFollowerFault() -> String? {
    if leader == id || (role != .follower && leader != .none) {
      return "the \(role) follows \(leader)"
    }
    if role != .follower, !peers.isVoter(id) { return "the \(role) is no voter" }
    guard transferee == .none, retirement == .zero, pendingConfiguration == .zero,
      uncommittedBytes == 0, readRounds.isEmpty, readsWaiting.isEmpty
    else { return "the \(role) has kept the state of a leader" }
    return nil
  }

  private func findLeaderFault() -> String? {
    let last: LogIndex = log.lastIndex
    if leader != id || log.lastTerm != term { return "the leader has not begun term \(term)" }
    if retirement == .zero, !peers.isVoter(id) { return "the leader is no voter, and stays" }
    if transferee != .none, !peers.isVoter(transferee) { return "the transferee is no voter" }
    if pendingConfiguration > last { return "the pending change is not in the log" }
    if let round = readRounds.last, round.number > lastReadRound || round.index > log.committed {
      return "read round \(round.number) at \(round.index) lies in the future"
    }
    if retirement == .zero, last - log.committed <= Self.summedEntriesMax,
      uncommittedBytes != log.size(after: log.committed, through: last)
    {
      return "the uncommitted entries do not have \(uncommittedBytes) bytes"
    }
    for peer in peers.progress {
      guard peer.match < peer.next, peer.next <= last + 1, peer.readRound <= lastReadRound,
        peer.id != id || peer.match <= log.durable,
        peer.inflights.count <= configuration.inflightMessagesMax
      else { return "the log ends at \(last) and is durable to \(log.durable), but has \(peer)" }
    }
    return nil
  }
}
