import DequeModule
import MartletBase
import MartletRaft

/// The linearizable reads that have no response yet. All that arrived since the last turn share one request
/// to Raft.
struct LinearizableReads {
  private struct Read {
    var context: UInt64
    /// The tick at which it arrived.
    var tick: UInt64
    /// False if the caller needs only the quorum's confirmation of the leader.
    var awaitsApply: Bool
  }

  /// A request to Raft. It is lost when the leader changes, and counts as lost after an election timeout.
  private struct Request {
    var number: UInt64
    var leader: MemberID
    var term: Term
    var tick: UInt64
    /// The commit index at that time, below which no correct leader responds.
    var commit: LogIndex
    var reads: [Read]
  }

  /// Reads for the next request.
  private var waiting: [Read] = []
  /// Requests in flight, oldest first.
  private var requests: Deque<Request> = []
  /// Reads that may be served when the index is applied.
  private var confirmed: [(index: LogIndex, reads: [Read])] = []
  private var nextNumber: UInt64

  /// `firstNumber` must differ from one start of the member to the next, or else a response to a request from
  /// before a restart could be taken for a newer one.
  init(firstNumber: UInt64) {
    nextNumber = firstNumber
  }

  /// Whether there are reads without a request.
  var needsRequest: Bool { !waiting.isEmpty }

  mutating func add(_ context: UInt64, tick: UInt64, awaitsApply: Bool) {
    waiting.append(Read(context: context, tick: tick, awaitsApply: awaitsApply))
  }

  /// Makes the reads of lost requests wait for the next one. A late response to a lost request is ignored.
  mutating func requeueLost(leader: MemberID, term: Term, tick: UInt64, timeoutTicks: UInt64) {
    while let oldest = requests.first,
      oldest.leader != leader || oldest.term != term || oldest.tick + timeoutTicks <= tick
    {
      waiting += requests.removeFirst().reads
    }
  }

  /// Removes the reads without a request that are at least `ageTicks` old, and returns their contexts.
  mutating func takeExpired(tick: UInt64, ageTicks: UInt64) -> [UInt64] {
    defer { waiting.removeAll { $0.tick + ageTicks <= tick } }
    return waiting.filter { $0.tick + ageTicks <= tick }.map(\.context)
  }

  /// Starts one request for all reads that have none, and returns its number.
  mutating func startRequest(leader: MemberID, term: Term, tick: UInt64, commit: LogIndex) -> UInt64
  {
    let number = takeNumber()
    requests.append(
      Request(
        number: number,
        leader: leader,
        term: term,
        tick: tick,
        commit: commit,
        reads: waiting
      )
    )
    waiting = []
    return number
  }

  /// A context for a read index that no other request of this member has.
  mutating func takeNumber() -> UInt64 {
    defer { nextNumber &+= 1 }
    return nextNumber
  }

  /// Zero for a request that is not in flight.
  func commit(ofRequest number: UInt64) -> LogIndex {
    requests.first { $0.number == number }?.commit ?? .zero
  }

  mutating func confirm(_ responses: [ReadState]) {
    for response in responses {
      guard let place = requests.firstIndex(where: { $0.number == response.context }) else {
        continue
      }
      let reads = requests.remove(at: place).reads
      if reads.allSatisfy(\.awaitsApply) {
        confirmed.append((response.index, reads))
      } else {
        confirmed.append((response.index, reads.filter(\.awaitsApply)))
        confirmed.append((.zero, reads.filter { !$0.awaitsApply }))
      }
    }
  }

  /// Describes a broken invariant; nil if there is none.
  @inline(__always)
  func findFault(applied: LogIndex) -> String? {
    if let oldest = requests.first, oldest.reads.isEmpty { return "a read request has no reads" }
    guard let index = confirmed.first?.index, index <= applied else { return nil }
    return "a read waits for entry \(index), which is applied"
  }

  /// Removes the reads whose index is applied, and appends their contexts.
  mutating func takeReady(applied: LogIndex, into contexts: inout [UInt64]) {
    guard !confirmed.isEmpty else { return }
    for (index, reads) in confirmed where index <= applied { contexts += reads.map(\.context) }
    confirmed.removeAll { $0.index <= applied }
  }
}
