package import MartletBase

/// Proof that this member and a leader have committed different histories. Raft excludes that unless members have lost
/// acknowledged entries, so no rule can tell which history is the right one. See `REPAIR.md` in the replica.
package struct Divergence: Sendable, Hashable, CustomStringConvertible {
  package var leader: MemberID
  /// The leader's term. This member has not voted or acknowledged anything in a later one.
  package var term: Term
  /// An entry that the leader has committed, and that cannot be in one log with `own`.
  package var leaders: LogPosition
  /// The last entry that this member has committed.
  package var own: LogPosition

  package init(leader: MemberID, term: Term, leaders: LogPosition, own: LogPosition) {
    self.leader = leader
    self.term = term
    self.leaders = leaders
    self.own = own
  }

  /// The state for a repair that gives up this member's history. The floor covers the part that both histories share.
  package var stateForRepair: RepairState { RepairState(term: term, last: leaders) }

  package var description: String {
    "this member has committed its log up to \(own), but leader \(leader) has committed a different "
      + "log that includes \(leaders)"
  }
}

extension RaftLog {
  /// Whether no log can have both the entry at `position` and the committed entries of this one. False for term 0, which
  /// means that the term is unknown.
  func contradicts(_ position: LogPosition) -> Bool {
    guard position.term > .zero, position.index > .zero else { return false }
    // Terms never decrease along a log.
    if position.index > committed { return position.term < term(at: committed) ?? .zero }
    if position.index < offset { return position.term > offsetTerm }
    return position.term != term(at: position.index)
  }

  /// The first position in a leader's append that contradicts the committed entries.
  func contradiction(in append: borrowing RaftMessage) -> LogPosition? {
    let previous = LogPosition(term: append.logTerm, index: append.index)
    if contradicts(previous) { return previous }
    guard previous.index < committed else { return nil }
    for entry in append.entries.prefix(Int(clamping: committed - previous.index)) {
      let position = LogPosition(term: entry.term, index: entry.index)
      if contradicts(position) { return position }
      // A member that has forgotten its vote can elect a second leader of one term. Entries of earlier terms may come from a
      // take-over, which each member has converted by itself.
      guard entry.term == append.term, entry.index > offset else { continue }
      let own = slice(after: entry.index - 1, through: entry.index, bytesMax: .max)
      if own[0].payload != entry.payload { return position }
    }
    return nil
  }
}

// Compares what a leader has committed with what this member has committed.
extension RaftNode {
  /// Whether this member must not respond to leaders and candidates, so that they take it for crashed.
  var isSilent: Bool { awaitsConfirmation || divergence != nil }

  /// Throws if an append, a heartbeat or a snapshot contradicts the committed entries.
  mutating func checkHistory(_ message: borrowing RaftMessage) throws(RaftError) {
    switch message.kind {
    case .app:
      guard let position = log.contradiction(in: message) else { return }
      // A deposed leader may have such an entry, but it can never commit it.
      guard position.index <= message.commit else { throw .conflictsWithCommitted }
      try diverge(at: position)
    case .heartbeat:
      try check(committed: LogPosition(term: message.logTerm, index: message.commit))
    default:
      try check(committed: LogPosition(term: message.logTerm, index: message.index))
      guard let mark = message.snapshot else { return }
      let last = LogPosition(term: mark.term, index: mark.index)
      if message.reject { try diverge(at: last) }
      try check(committed: last)
    }
  }

  /// Throws if a read index contradicts the committed entries. It is an entry of the leader's term, and
  /// not below any entry that was committed before the request.
  mutating func checkReadIndex(_ response: borrowing RaftMessage) throws(RaftError) {
    let position = LogPosition(term: response.term, index: response.index)
    if position.index < response.commit { try diverge(at: position) }
    try check(committed: position)
  }

  private mutating func check(committed position: LogPosition) throws(RaftError) {
    if log.contradicts(position) { try diverge(at: position) }
  }

  private mutating func diverge(at position: LogPosition) throws(RaftError) {
    // The survivor of a forced recovery is about to remove this leader, whose history it has left on purpose.
    if log.lastConfiguration(after: log.applied, through: log.committed) == nil {
      let own = LogPosition(term: log.term(at: log.committed) ?? .zero, index: log.committed)
      divergence = Divergence(leader: leader, term: term, leaders: position, own: own)
    }
    throw .conflictsWithCommitted
  }
}
