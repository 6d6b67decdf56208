import DequeModule
import MartletBase
import MartletRaft

/// Identifies a block of proposals by the event loop that it comes from and its number on that loop.
package struct ProposalBlockName: Sendable, Hashable {
  package var loop: Int
  /// Increases from block to block of a loop, from 1.
  package var sequence: UInt64

  package init(loop: Int, sequence: UInt64) {
    self.loop = loop
    self.sequence = sequence
  }

  /// Stands for the loop in the names of blocks for whose outcome no event loop waits.
  fileprivate static let replica = RequestHandle.loopsMax

  var isReplicas: Bool { loop == Self.replica }

  init(_ block: ProposalMessage.Block) {
    self.init(loop: block.loop, sequence: block.sequence)
  }
}

/// Another member's request to append a block.
struct ForwardedRequest {
  var sender: MemberID
  var message: ProposalMessage

  func response(_ content: ProposalMessage.Content, from leader: MemberID) -> RaftMessage {
    var response = message
    response.content = content
    return RaftMessage(response, from: leader, to: sender)
  }
}

/// Brings proposals to the leader, and finds out which of them are lost.
///
/// A member that does not lead asks the leader one question: to append a block in a certain term
/// (`ProposalMessage`). The leader accepts or refuses, in the order of `ProposalSerials`. A proposal that is not in
/// the log before the first entry of a later term never gets there. Once such an entry is applied,
/// proposals of earlier terms that have no answer are known not to be done. `SentProposals` finds out the same
/// within a term. Each event loop's `PendingProposals` then proposes them again.
struct ProposalForwarder {
  /// Proposals that arrived together. They wait as long as there is no leader or leadership is being
  /// transferred.
  struct Held {
    var requests: [SharedBytes]
    /// The change of the membership that the only request asks for; nil for operations.
    var change: MembershipChange?
    var byteCount: Int
    /// Nil for proposals whose outcome no event loop waits for.
    var name: ProposalBlockName?
    /// The request that brought the proposals, if they come from another member.
    var origin: ForwardedRequest?
    /// The tick at which the proposals arrived.
    var tick: UInt64
  }

  private(set) var held: Deque<Held> = []
  private var heldBytes = 0
  /// The newest block of each event loop in each term whose proposals may still be without a known
  /// outcome.
  private var proposed: [(term: Term, name: ProposalBlockName)] = []
  /// Messages for peers that the replica sends itself, without Raft.
  var outgoing: [RaftMessage] = []
  var sent = SentProposals()
  var serials: ProposalSerials
  private let memberID: MemberID
  private let epoch: UInt64
  private var lastOwnName = ProposalBlockName(loop: ProposalBlockName.replica, sequence: 0)

  /// The most bytes and blocks of proposals that may wait; further ones are refused.
  private let heldBytesMax: Int
  private static let heldBlocksMax = 1 << 18

  init(memberID: MemberID, epoch: UInt64, heldBytesMax: Int) {
    self.heldBytesMax = heldBytesMax
    self.memberID = memberID
    self.epoch = epoch
    serials = ProposalSerials()
  }

  // MARK: Waiting

  func canHold(bytes: Int) -> Bool {
    held.isEmpty || (heldBytes + bytes <= heldBytesMax && held.count < Self.heldBlocksMax)
  }

  mutating func hold(_ proposals: Held) {
    heldBytes += proposals.byteCount
    held.append(proposals)
  }

  mutating func dropFirstHeld() {
    heldBytes -= held.removeFirst().byteCount
  }

  // MARK: To the leader

  /// Queues a request for the leader of `term`. `name` is nil when no event loop waits for the outcome.
  mutating func send(
    _ payloads: [Payload],
    named name: ProposalBlockName?,
    to leader: MemberID,
    in term: Term,
    tick: UInt64
  ) {
    if name == nil { lastOwnName.sequence += 1 }
    let name = name ?? lastOwnName
    let request = ProposalMessage(
      .request,
      term: term,
      epoch: epoch,
      serial: serials.next(),
      block: ProposalMessage.Block(loop: name.loop, sequence: name.sequence)
    )
    var message = RaftMessage(request, from: memberID, to: leader)
    message.entries = payloads.map { Entry(term: .zero, index: .zero, payload: $0) }
    sent.add(name, in: term, tick: tick)
    outgoing.append(message)
  }

  // MARK: Outcomes

  /// Notes that proposals are in the log of a term's leader, or on their way there.
  mutating func noteProposed(_ proposals: Held, in term: Term) {
    guard let name = proposals.name else { return }
    if let place = proposed.firstIndex(where: { $0.term == term && $0.name.loop == name.loop }) {
      proposed[place].name = name
    } else {
      proposed.append((term, name))
    }
  }

  /// Returns the newest blocks that were proposed before `term`, and forgets all blocks of those terms.
  mutating func takeProposed(before term: Term) -> [ProposalBlockName] {
    guard let first = proposed.first, first.term < term else { return [] }
    defer { proposed.removeAll { $0.term < term } }
    return proposed.filter { $0.term < term }.map(\.name)
  }

  /// Like `takeProposed` for all terms, when the outcome of the blocks can no longer be found out.
  mutating func takeAllProposed() -> [ProposalBlockName] {
    sent = SentProposals()
    return takeProposed(before: Term(.max))
  }

  /// Describes a broken invariant; nil if there is none.
  @inline(__always)
  func findFault() -> String? {
    if held.count <= 1 ? heldBytes != held.first?.byteCount ?? 0 : heldBytes > heldBytesMax {
      return "\(held.count) held blocks have \(heldBytes) bytes"
    }
    guard let first = proposed.first, let last = proposed.last else { return nil }
    return first.term <= last.term ? nil : "the terms of the proposed blocks decrease"
  }
}
