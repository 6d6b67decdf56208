import MartletBase

extension RaftNode {
  /// Messages that keep the leader in office while the owner is too busy to step or tick this node: a leader's heartbeats, or a
  /// follower's response to heartbeats that it has not read yet. They may be sent at any time, without waiting for a write.
  ///
  /// They are safe because they promise nothing new. A leader may send heartbeats whenever it likes. The response has no read
  /// round and acknowledges no entry, so it counts only for the leader's check that a quorum is alive.
  package var keepAlives: [RaftMessage] {
    if role == .leader { return peers.progress.filter { $0.id != id }.map { heartbeat(for: $0) } }
    guard role == .follower, leader != .none, !isSilent else { return [] }
    var response = RaftMessage(.heartbeatResp, from: id, to: leader, term: term)
    response.index = log.applied
    response.reject = declinesLeadership
    return [response]
  }
}
