package import MartletBase

/// The content of a `RaftMessage` of kind `propose`: a member's request to the leader of a term, or the
/// response. Replicas exchange these messages; Raft itself rejects them.
package struct ProposalMessage: Sendable, Hashable {
  package enum Content: Sendable, Hashable {
    /// Asks the leader to append the payloads of the message's entries. There may be none.
    case request
    /// The block is in the leader's log, which ends at this index.
    case accepted(lastIndex: LogIndex)
    /// The requests with these handles are in no log. `reason` is the code of the error.
    case refused(reason: UInt64, handles: [UInt64])
  }

  /// Identifies a block of proposals within the process that made it.
  package struct Block: Sendable, Hashable {
    package var loop: Int
    package var sequence: UInt64

    package init(loop: Int, sequence: UInt64) {
      self.loop = loop
      self.sequence = sequence
    }
  }

  package var content: Content
  /// The only term in which the block may be accepted. A response repeats this and the following fields.
  package var term: Term
  /// Identifies the proposing process.
  package var epoch: UInt64
  /// Increases with each request of that process.
  package var serial: UInt64
  /// A message without one is ignored.
  package var block: Block?

  package init(
    _ content: Content,
    term: Term,
    epoch: UInt64 = 0,
    serial: UInt64 = 0,
    block: Block? = nil
  ) {
    self.content = content
    self.term = term
    self.epoch = epoch
    self.serial = serial
    self.block = block
  }
}

extension RaftMessage {
  package init(_ proposal: ProposalMessage, from: MemberID, to: MemberID) {
    self.init(.propose, from: from, to: to, term: .zero)
    self.proposal = proposal
  }

  /// The content of a message of kind `propose`; nil for other kinds.
  package var proposal: ProposalMessage? {
    get {
      guard case .boxed(let proposal) = proposalBox else { return nil }
      return proposal
    }
    set { proposalBox = newValue.map { .boxed($0) } }
  }

  /// Keeps all other messages small.
  indirect enum ProposalBox: Sendable {
    case boxed(ProposalMessage)
  }
}
