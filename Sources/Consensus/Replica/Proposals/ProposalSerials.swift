import MartletBase
import MartletRaft

/// Numbers this member's requests to the leader, and lets a leader accept the requests of each process in
/// order and at most once, whatever the network does with them.
struct ProposalSerials {
  /// One start of a member's process.
  private struct Sender: Hashable {
    var member: MemberID
    var epoch: UInt64
  }

  private var lastSent: UInt64 = 0
  /// The highest number that each sender has used in `term`, and the value of `admitted` at that time.
  private var lastReceived: [Sender: (serial: UInt64, position: UInt64)] = [:]
  private var admitted: UInt64 = 0
  private var term = Term.zero

  /// Beyond this number of senders, the one that has been silent longest is forgotten.
  private static let sendersMax = 1000

  mutating func next() -> UInt64 {
    lastSent &+= 1
    return lastSent
  }

  /// Records the arrival of a request for the current term. Returns false for a duplicate, and for a request
  /// that a later one has overtaken.
  mutating func admit(_ request: ProposalMessage, from member: MemberID) -> Bool {
    if request.term != term {
      term = request.term
      lastReceived = [:]
    }
    let sender = Sender(member: member, epoch: request.epoch)
    if let last = lastReceived[sender], request.serial <= last.serial { return false }
    admitted += 1
    lastReceived[sender] = (request.serial, admitted)
    if lastReceived.count > Self.sendersMax,
      let oldest = lastReceived.min(by: { $0.value.position < $1.value.position })
    {
      lastReceived[oldest.key] = nil
    }
    return true
  }
}
