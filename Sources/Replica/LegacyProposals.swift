import MartletBase
import MartletRaft

/// What it takes to exchange proposals with members of the first release while a cluster is upgraded.
///
/// Their messages name no block, but have a number in `context`: 24 bits of the epoch and 40 of a counter. Their
/// followers send a message again until its requests are applied. Their leaders drop a number that they have seen,
/// and answer only to refuse. So a write that is lost between members of two releases may end with a time-out.
struct LegacyProposals {
  /// One start of a member's process.
  private struct Sender: Hashable {
    var member: MemberID
    var epoch: UInt64
  }

  private var lastSent: UInt64
  /// The highest number that each sender has used in `term`.
  private var lastReceived: [Sender: UInt64] = [:]
  private var term = Term.zero

  private static let counterBits: UInt64 = 40
  /// No working cluster has so many senders in one term.
  private static let sendersMax = 1000

  init(epoch: UInt64) {
    lastSent = epoch << Self.counterBits
  }

  /// Makes a question acceptable to a leader of the first release. Other leaders do not look at the number.
  mutating func number(_ question: inout RaftMessage) {
    lastSent &+= 1
    question.context = lastSent
  }

  /// Whether a refusal answers a question of this process.
  func isOwn(_ refusal: RaftMessage) -> Bool {
    refusal.context >> Self.counterBits == lastSent >> Self.counterBits
  }

  /// Whether the sender has proposed this by itself. Any leader may take it, at any time, and nobody is answered.
  static func isForAnyLeader(_ question: RaftMessage) -> Bool { question.logTerm == .zero }

  /// Notes the arrival of a question for the current term. Returns false if it may have come before.
  mutating func admit(_ question: RaftMessage) -> Bool {
    if question.logTerm != term { (term, lastReceived) = (question.logTerm, [:]) }
    let sender = Sender(member: question.from, epoch: question.context >> Self.counterBits)
    let isNew =
      lastReceived[sender].map { question.context > $0 } ?? (lastReceived.count < Self.sendersMax)
    if isNew { lastReceived[sender] = question.context }
    return isNew
  }
}
