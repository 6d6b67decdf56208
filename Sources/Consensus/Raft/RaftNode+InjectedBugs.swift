import MartletBase
import MartletInjection

extension RaftNode {
  /// The wrong index that an injected bug takes for that of a quorum.
  @inline(__always)
  var injectedMatch: LogIndex? {
    if InjectedBug.commitWithoutQuorum.isOn { return log.durable }
    guard InjectedBug.learnerCounts.isOn else { return nil }
    return peers.progress.map(\.match).sorted(by: >)[confState.voters.count / 2]
  }
}
