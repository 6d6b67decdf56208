import MartletBase
package import MartletInternalProto
package import MartletProto
package import MartletRaft

// Conversions between Raft's own types and those of raftpb, for the log, the store's metadata and
// messages to peers.

extension Raftpb.ConfState {
  package init(_ state: ConfState) {
    self.init(voters: state.voters.map(\.rawValue), learners: state.learners.map(\.rawValue))
  }
}

extension ConfState {
  /// No member has ever written the fields of joint configurations, so they are not read.
  package init(_ message: Raftpb.ConfState) {
    self.init(
      voters: message.voters.map { MemberID($0) },
      learners: message.learners.map { MemberID($0) }
    )
  }
}

extension Raftpb.SnapshotMetadata {
  package init(_ mark: LogMark) {
    let confState = Raftpb.ConfState(mark.confState)
    self.init(confState: confState, index: mark.index.rawValue, term: mark.term.rawValue)
  }
}

extension LogMark {
  package init(_ message: Raftpb.SnapshotMetadata) {
    self.init(
      index: LogIndex(message.index),
      term: Term(message.term),
      confState: ConfState(message.confState ?? Raftpb.ConfState())
    )
  }
}

extension Raftpb.ConfChangeV2 {
  package init(_ change: ConfChange) {
    let type = Raftpb.ConfChangeType(rawValue: Int32(change.kind.rawValue))
    let single = Raftpb.ConfChangeSingle(type: type, nodeID: change.member.rawValue)
    self.init(changes: [single], context: change.context.array)
  }
}

extension ConfChange {
  /// Returns nil for a kind that this build does not know, and for several changes at once, which no
  /// member makes.
  package init?(_ message: Raftpb.ConfChangeV2) {
    guard message.transition == .confChangeTransitionAuto, message.changes.count == 1,
      let kind = UInt8(exactly: message.changes[0].type.rawValue).flatMap(Kind.init(rawValue:))
    else { return nil }
    self.init(
      kind,
      MemberID(message.changes[0].nodeID),
      context: SharedBytes(message.context)
    )
  }
}
