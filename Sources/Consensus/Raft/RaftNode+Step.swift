import MartletBase

extension RaftNode {
  /// Handles a message from a peer. The node remains usable after any error.
  package mutating func step(_ message: consuming RaftMessage) throws(RaftError) {
    try check(message)
    defer { assertInvariants() }
    if message.term < term {
      refuseOldTerm(message)
      return
    }
    if message.term > term {
      if isDisruptive(message) {
        if message.kind == .preVote { ignoredPreVote = IgnoredPreVote(request: message) }
        return
      }
      enterTerm(of: message)
    }
    switch message.kind {
    case .vote, .preVote: stepVote(message)
    case .voteResp, .preVoteResp: stepVoteResponse(message)
    case .app, .heartbeat, .snapshot: try stepFromLeader(message)
    case .appResp: try stepAppendResponse(message)
    case .heartbeatResp: stepHeartbeatResponse(message)
    case .timeoutNow: stepTimeoutNow(message)
    case .readIndex: stepReadIndex(message)
    case .readIndexResp: try stepReadIndexResponse(message)
    case .propose: break
    }
  }

  /// Throws for messages that no correct member sends to this one.
  private func check(_ message: borrowing RaftMessage) throws(RaftError) {
    if message.to != id || message.from == id || message.from == .none { throw .misdirected }
    let number = max(
      message.term.rawValue,
      message.logTerm.rawValue,
      message.index.rawValue,
      message.commit.rawValue,
      message.rejectHint.rawValue
    )
    if number > RaftMessage.numberMax { throw .outOfRange }
    if message.term == .zero || message.kind == .propose { throw .malformed }
    if message.kind == .snapshot {
      guard let snapshot = message.snapshot, (snapshot.index == .zero) == (snapshot.term == .zero),
        snapshot.term <= message.term, snapshot.confState.isValid
      else { throw .malformed }
      if snapshot.index.rawValue > RaftMessage.numberMax { throw .outOfRange }
    }
    guard message.kind == .app else { return }
    var term = message.logTerm
    var index = message.index
    for entry in message.entries {
      if entry.index != index + 1 || entry.term < term { throw .malformed }
      index = entry.index
      term = entry.term
    }
    if term > message.term { throw .malformed }
  }

  /// Tells a sender with an old term the current one.
  private mutating func refuseOldTerm(_ message: borrowing RaftMessage) {
    var answer: RaftMessage
    switch message.kind {
    case .app, .heartbeat, .snapshot:
      // Its term alone makes an old leader step down; index 0 acknowledges nothing.
      answer = RaftMessage(.appResp, from: id, to: message.from, term: term)
      if repair != nil { answer.context = RaftMessage.contextRepair }
    case .vote:
      answer = RaftMessage(.voteResp, from: id, to: message.from, term: term)
      answer.reject = true
    case .preVote:
      answer = RaftMessage(.preVoteResp, from: id, to: message.from, term: term)
      answer.reject = true
    default:
      return
    }
    messagesAfterPersist.append(answer)
  }

  /// Whether this is a request for a vote although this member still hears from a leader. Such a
  /// candidate was cut off or removed, and is ignored, except when a transfer of leadership is the
  /// cause.
  private func isDisruptive(_ message: borrowing RaftMessage) -> Bool {
    guard message.kind == .vote || message.kind == .preVote else { return false }
    return configuration.checkQuorum && leader != .none
      && electionElapsed < configuration.electionTimeoutTicks
      && message.context != RaftMessage.contextTransfer
  }

  private mutating func enterTerm(of message: borrowing RaftMessage) {
    switch message.kind {
    case .preVote:
      // The sender has not entered that term itself.
      break
    case .preVoteResp where !message.reject:
      // The answer repeats the term that this member asked about.
      break
    case .app, .heartbeat, .snapshot:
      becomeFollower(term: message.term, leader: message.from)
    case .appResp where role == .leader && message.context == RaftMessage.contextRepair:
      let isNextTerm = message.term == term.next
      becomeFollower(term: message.term, leader: .none)
      // After a longer gap, another member has probably been elected.
      if isNextTerm { resumeLeadership() }
    default:
      becomeFollower(term: message.term, leader: .none)
    }
  }

  /// Appends, heartbeats and snapshots come from the one leader of a term.
  private mutating func stepFromLeader(_ message: borrowing RaftMessage) throws(RaftError) {
    if role == .leader || (leader != .none && leader != message.from) { throw .secondLeader }
    if role != .follower || leader == .none {
      becomeFollower(term: term, leader: message.from)
    }
    electionElapsed = 0
    awaitsElection = false
    repair?.rejected = nil
    guard !isSilent else { return }
    try checkHistory(message)
    switch message.kind {
    case .app: try stepAppend(message)
    case .heartbeat: try stepHeartbeat(message)
    default: stepSnapshot(message)
    }
  }
}
