import MartletBase
import MartletRaft

// raftpb.Message has no fields for a `ProposalMessage`, so on the wire it borrows those of Raft's own
// messages. The protocol fixes this layout:
//
// | field        | content                                                           |
// |--------------|-------------------------------------------------------------------|
// | `logTerm`    | `term`                                                            |
// | `commit`     | `epoch`                                                           |
// | `context`    | `serial`                                                          |
// | `rejectHint` | `block`: the loop, followed by 47 bits of sequence; 0 for none    |
// | `reject`     | whether `content` is `refused`                                    |
// | `index`      | 0 for `request`; `lastIndex` of `accepted`; `reason` of `refused` |
// | `entries`    | for `refused`, one entry with the handles, 8 bytes little endian  |
extension RaftMessage {
  private static let sequenceBits: UInt64 = 47

  /// Moves `proposal` into the fields that carry it on the wire.
  mutating func packProposal() {
    guard let proposal else { return }
    self.proposal = nil
    logTerm = proposal.term
    commit = LogIndex(proposal.epoch)
    context = proposal.serial
    if let block = proposal.block {
      rejectHint = LogIndex(UInt64(block.loop) << Self.sequenceBits | block.sequence)
    }
    switch proposal.content {
    case .request:
      break
    case .accepted(let lastIndex):
      index = lastIndex
    case .refused(let reason, let handles):
      reject = true
      index = LogIndex(reason)
      let bytes = handles.map(\.littleEndian).withUnsafeBytes { SharedBytes(copying: $0) }
      entries = [Entry(term: .zero, index: .zero, payload: .normal(bytes))]
    }
  }

  /// The inverse of `packProposal`.
  mutating func unpackProposal() {
    guard kind == .propose else { return }
    var proposal = ProposalMessage(.request, term: logTerm, epoch: commit.rawValue, serial: context)
    if rejectHint != .zero {
      proposal.block = ProposalMessage.Block(
        loop: Int(rejectHint.rawValue >> Self.sequenceBits),
        sequence: rejectHint.rawValue & (1 << Self.sequenceBits - 1)
      )
    }
    if reject {
      proposal.content = .refused(reason: index.rawValue, handles: packedHandles)
    } else if index != .zero {
      proposal.content = .accepted(lastIndex: index)
    }
    var unpacked = RaftMessage(proposal, from: from, to: to)
    if case .request = proposal.content { unpacked.entries = entries }
    self = unpacked
  }

  private var packedHandles: [UInt64] {
    var handles: [UInt64] = []
    for case .normal(let numbers) in entries.lazy.map(\.payload) {
      numbers.withUnsafeBytes { bytes in
        for offset in stride(from: 0, to: bytes.count / 8 * 8, by: 8) {
          let raw = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
          handles.append(UInt64(littleEndian: raw))
        }
      }
    }
    return handles
  }
}
