import DequeModule
import MartletBase
import MartletRaft

/// The linearizable reads that are not answered yet. All that came since the last turn share one request
/// to Raft.
struct LinearizableReads {
  private struct Read {
    var context: UInt64
    /// The tick at which it came.
    var tick: UInt64
  }

  /// A request to Raft. It is lost when the leader changes, and counts as lost after an election timeout.
  private struct Request {
    var number: UInt64
    var leader: MemberID
    var term: Term
    var tick: UInt64
    var reads: [Read]
  }

  /// Reads for the next request.
  private var waiting: [Read] = []
  /// Requests in flight, oldest first.
  private var requests: Deque<Request> = []
  /// Reads that may be served when the index is applied.
  private var confirmed: [(index: LogIndex, reads: [Read])] = []
  private var nextNumber: UInt64

  /// `firstNumber` must differ from one start of the member to the next, else an answer to a request from
  /// before a restart could be taken for a newer one.
  init(firstNumber: UInt64) {
    nextNumber = firstNumber
  }

  /// Whether there are reads without a request.
  var needsRequest: Bool { !waiting.isEmpty }

  mutating func add(_ context: UInt64, tick: UInt64) {
    waiting.append(Read(context: context, tick: tick))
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
  mutating func startRequest(leader: MemberID, term: Term, tick: UInt64) -> UInt64 {
    requests.append(
      Request(number: nextNumber, leader: leader, term: term, tick: tick, reads: waiting)
    )
    waiting = []
    defer { nextNumber &+= 1 }
    return nextNumber
  }

  mutating func confirm(_ responses: [ReadState]) {
    for response in responses {
      guard let place = requests.firstIndex(where: { $0.number == response.context }) else {
        continue
      }
      confirmed.append((response.index, requests.remove(at: place).reads))
    }
  }

  /// Removes the reads whose index is applied, and appends their contexts.
  mutating func takeReady(applied: LogIndex, into contexts: inout [UInt64]) {
    for (index, reads) in confirmed where index <= applied { contexts += reads.map(\.context) }
    confirmed.removeAll { $0.index <= applied }
  }
}

extension ReplicaMachine {
  /// Requests a linearizable read; `context` comes back in `ReplicaOutput.readyReads`, or in `lostReads`
  /// when no leader has confirmed it for too long. A single-member cluster does not wait for its leader.
  package func requestRead(_ context: UInt64) {
    reads.add(context, tick: tickCount)
  }

  /// Makes one request for all reads that have none, or whose request was lost. Gives up the reads that have waited for
  /// too long.
  func requestReadIndex(into output: inout ReplicaOutput) {
    let timeout = UInt64(configuration.raft.electionTimeoutTicks)
    reads.requeueLost(leader: raft.leader, term: raft.term, tick: tickCount, timeoutTicks: timeout)
    guard reads.needsRequest else { return }
    let isHopeless = isAlone && raft.leader == .none
    let patience = isHopeless ? 0 : UInt64(configuration.patienceTicks) + 1
    output.lostReads = reads.takeExpired(tick: tickCount, ageTicks: patience)
    guard reads.needsRequest, raft.leader != .none else { return }
    let number = reads.startRequest(leader: raft.leader, term: raft.term, tick: tickCount)
    raft.requestReadIndex(number)
  }
}
