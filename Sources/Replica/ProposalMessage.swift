import MartletBase
import MartletRaft

/// What a `RaftMessage` of kind `propose` says: a member's question to the leader of a term, or the answer.
///
/// | field | content |
/// |---|---|
/// | `logTerm` | the term, in which alone the block may be accepted |
/// | `commit`, `rejectHint` | the epoch of the member that asks, and the block's name |
/// | `reject`, `index`, `entries` | the case and its values |
/// | `context` | see `LegacyProposals` |
///
/// These messages may be lost, but those from one member to another arrive in order and at most once.
enum ProposalMessage {
  /// Asks to append the payloads of the entries to the log. There may be none.
  case propose([Entry])
  /// The block is in the leader's log, which ends at this index.
  case accepted(lastIndex: LogIndex)
  /// The requests with these handles are in no log.
  case refused(RequestError, [RequestHandle])

  /// Nil for a refusal whose reason this version does not know.
  init?(_ message: RaftMessage) {
    guard message.reject else {
      self =
        message.index == .zero ? .propose(message.entries) : .accepted(lastIndex: message.index)
      return
    }
    guard let error = UInt8(exactly: message.index.rawValue).flatMap(RequestError.init(rawValue:))
    else { return nil }
    var handles: [RequestHandle] = []
    for case .normal(let numbers) in message.entries.lazy.map(\.payload) {
      numbers.withUnsafeBytes { bytes in
        for offset in stride(from: 0, to: bytes.count / 8 * 8, by: 8) {
          let raw = bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
          handles.append(RequestHandle(rawValue: UInt64(littleEndian: raw)))
        }
      }
    }
    self = .refused(error, handles)
  }
}

extension RaftMessage {
  /// The epoch of the member that asks.
  var proposerEpoch: UInt64 {
    get { commit.rawValue }
    set { commit = LogIndex(newValue) }
  }

  /// The block that a question or an answer is about; nil in the messages of `LegacyProposals`.
  var blockName: ProposalBlockName? {
    get {
      guard rejectHint != .zero else { return nil }
      let (loop, sequence) = rejectHint.rawValue.quotientAndRemainder(dividingBy: Self.sequencesMax)
      return ProposalBlockName(loop: Int(loop), sequence: sequence)
    }
    set {
      rejectHint = LogIndex(newValue.map { UInt64($0.loop) * Self.sequencesMax + $0.sequence } ?? 0)
    }
  }

  private static let sequencesMax: UInt64 = 1 << 47

  /// The answer `ProposalMessage.accepted` to this question.
  func acceptance(lastIndex: LogIndex) -> RaftMessage {
    answer(index: lastIndex, entries: [])
  }

  /// The answer `ProposalMessage.refused` to this question.
  func refusal(of requests: [SharedBytes], _ error: RequestError) -> RaftMessage {
    var handles = ByteWriter(capacity: requests.count * 8)
    for request in requests {
      request.withUnsafeBytes {
        handles.append(integer: InternalRequest.handle(in: $0).rawValue.littleEndian)
      }
    }
    let payload = Payload.normal(SharedBytes(handles.takeBlock(nextCapacity: 0)))
    var refusal = answer(
      index: LogIndex(UInt64(error.rawValue)),
      entries: [Entry(term: .zero, index: .zero, payload: payload)]
    )
    refusal.reject = true
    return refusal
  }

  private func answer(index: LogIndex, entries: [Entry]) -> RaftMessage {
    var answer = self
    (answer.from, answer.to) = (to, from)
    answer.index = index
    answer.entries = entries
    return answer
  }
}
