package import MartletBase

/// A message from one member to another.
///
/// One struct for all kinds, as in raftpb; the comment of a kind says which fields it uses.
/// `from`, `to` and `term` (the sender's) are used by all but `propose`, whose `term` is 0.
package struct RaftMessage: Sendable {
  /// Raw values are those of raftpb.MessageType.
  package enum Kind: UInt8, Sendable, Hashable {
    /// Proposals for the leader in `entries`, or the leader's response; `proposal` says which.
    case propose = 2
    /// A leader's entries after (`index`, `logTerm`), and its `commit`. `context` may be `contextCommitOnly`.
    case app = 3
    /// The answer to `app`: the log matches the leader's through `index`. Or, with `reject`: it does
    /// not match at `index`, and (`rejectHint`, `logTerm`) is the next place worth trying. `context` may be
    /// `contextRepair`.
    case appResp = 4
    /// A candidate asks for a vote; its log ends with (`index`, `logTerm`). `context` may be
    /// `contextTransfer`. See also `hasWholeTerm`.
    case vote = 5
    /// The answer to `vote`, granted unless `reject`. The voter knows (`commit`, `logTerm`) to be
    /// committed.
    case voteResp = 6
    /// A snapshot, described by `snapshot`; the transport streams the data itself beside it. The receiver's replica sets
    /// (`index`, `logTerm`) to an entry that the data is known to include, and `reject` if the data has other entries of
    /// a term than the receiver has applied.
    case snapshot = 7
    /// A leader's heartbeat with the `commit` that is safe for the receiver, and its `logTerm` if that is
    /// known; `context` is the number of the newest read round. `index` is the sender's applied index.
    case heartbeat = 8
    /// The response to `heartbeat`, with the `context` repeated, and `index` as there. `reject` means that the sender declines
    /// leadership.
    case heartbeatResp = 9
    /// The leader tells the receiver to campaign at once. `context` may be `contextChosen`.
    case timeoutNow = 14
    /// A member that does not lead asks for a read index; `context` tells its requests apart. If `logTerm` equals
    /// `term`, the sender counts towards the quorum for this request, and `commit` is its commit index.
    case readIndex = 15
    /// The response to `readIndex`: `index`, for the same `context`. The receiver's replica sets `commit` to its commit index
    /// at the time of the request.
    case readIndexResp = 16
    /// Asks whether a vote would be granted in `term`, which the sender has not entered.
    case preVote = 17
    /// The answer, like that to a vote. When granted, `term` is that of the question.
    case preVoteResp = 18
  }

  package var kind: Kind
  package var from: MemberID
  package var to: MemberID
  package var term: Term
  package var logTerm: Term = .zero
  package var index: LogIndex = .zero
  package var entries: [Entry] = []
  package var commit: LogIndex = .zero
  package var reject: Bool = false
  package var rejectHint: LogIndex = .zero
  package var context: UInt64 = 0
  package var snapshot: LogMark?
  var proposalBox: ProposalBox?

  package init(_ kind: Kind, from: MemberID, to: MemberID, term: Term) {
    self.kind = kind
    self.from = from
    self.to = to
    self.term = term
  }

  /// In a request for a vote or a pre-vote: the candidate has led `logTerm`, so no member has a later entry of that term.
  package var hasWholeTerm: Bool {
    get { reject }
    set { reject = newValue }
  }

  /// The `context` of a vote request that a leadership transfer caused: it is answered although
  /// the receiver still hears the leader.
  package static let contextTransfer: UInt64 = 1

  /// The `context` with which a member under repair rejects a leader's term.
  package static let contextRepair: UInt64 = 2

  /// The `context` of a `timeoutNow` whose receiver an operator has chosen as the leader.
  package static let contextChosen: UInt64 = 3

  /// The `context` of an `app` that only brings a commit index, so that the leader needs no response unless it is a rejection.
  package static let contextCommitOnly: UInt64 = 4

  /// Indexes and terms above this come from no working member; such messages are refused, so that
  /// arithmetic on them cannot overflow.
  package static let numberMax = UInt64(1) << 62
}

/// A position in the log, with the membership there: up to where a snapshot or a store goes.
package struct LogMark: Sendable, Hashable {
  /// The last entry that is applied.
  package var index: LogIndex

  /// That entry's term.
  package var term: Term

  /// The membership once that entry was applied.
  package var confState: ConfState

  package init(index: LogIndex, term: Term, confState: ConfState) {
    self.index = index
    self.term = term
    self.confState = confState
  }
}
