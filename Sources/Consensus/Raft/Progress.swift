package import MartletBase

/// What a leader knows of one member and its log.
///
/// `match < next`. In `probe` one message is sent and its answer awaited; in `replicate` messages
/// follow one another without waiting; in `snapshot` none are sent until the snapshot has arrived or
/// failed. `isProbeSent` counts only in `probe`, and `needsProbe` and `inflights` only in `replicate`; every change
/// of the state resets them.
package struct Progress: Sendable {
  package enum State: Sendable, Hashable {
    case probe
    case replicate
    /// A snapshot that ends at this index is under way.
    case snapshot(LogIndex)
  }

  package let id: MemberID

  /// The last entry known to be durable in the member's log, which matches the leader's up to there.
  package private(set) var match: LogIndex

  /// The next entry to send.
  package internal(set) var next: LogIndex

  package private(set) var state: State = .probe

  /// In `probe`: whether to wait for an answer from the member before another message is sent.
  var isProbeSent = false

  /// In `probe`: the value of `next` with which a large message was sent.
  var largeProbe: LogIndex?

  /// In `replicate`: whether to send a message, even without entries, to find out whether entries were
  /// lost.
  var needsProbe = false

  /// The highest commit index sent in this state.
  var commitSent = LogIndex.zero

  /// Whether a message came from the member since the last check of the quorum. True at first, since a
  /// new member has had no time to answer yet.
  package internal(set) var isRecentlyActive = true

  /// How many heartbeats the member has responded to in this term, and whether its last response has declined leadership.
  package internal(set) var heartbeatResponses: UInt64 = 0
  package internal(set) var declinesLeadership = false

  /// Learners get entries, but do not count in elections and commits.
  package internal(set) var isLearner = false

  /// The highest read round whose heartbeat the member answered in this term.
  var readRound: UInt64 = 0

  /// The messages with entries that were sent and not answered.
  package internal(set) var inflights = Inflights()

  init(_ id: MemberID, match: LogIndex = .zero, next: LogIndex) {
    self.id = id
    self.match = match
    self.next = next
  }

  /// Whether the member is a voter that receives new entries and does not decline leadership.
  package var isFitToLead: Bool { !isLearner && state == .replicate && !declinesLeadership }

  private mutating func enter(_ state: State, next: LogIndex) {
    self.state = state
    self.next = next
    isProbeSent = false
    largeProbe = nil
    needsProbe = false
    commitSent = .zero
    inflights.removeAll()
  }

  /// Sends one message at a time from now on. If a snapshot was under way and has not failed, the entry
  /// after it is the next to send.
  mutating func becomeProbe(hasSnapshot: Bool = true) {
    if hasSnapshot, case .snapshot(let index) = state {
      enter(.probe, next: max(match, index) + 1)
    } else {
      enter(.probe, next: match + 1)
    }
  }

  mutating func becomeReplicate() { enter(.replicate, next: match + 1) }

  mutating func becomeSnapshot(_ index: LogIndex) { enter(.snapshot(index), next: next) }

  /// Notes that the member's log matches through `index`. Returns whether that raised `match`.
  mutating func acknowledge(_ index: LogIndex) -> Bool {
    next = max(next, index + 1)
    guard index > match else { return false }
    match = index
    isProbeSent = false
    return true
  }

  /// Notes that the member's log does not match at `index`; `hint` is the next index to try. Returns
  /// false for an answer to an outdated message, which changes nothing.
  mutating func reject(_ index: LogIndex, hint: LogIndex) -> Bool {
    switch state {
    case .replicate:
      guard index > match else { return false }
      becomeProbe()
    case .probe:
      guard next - 1 == index else { return false }
      next = max(min(index, hint + 1), match + 1)
      isProbeSent = false
    case .snapshot:
      return false
    }
    return true
  }
}
