import MartletBase
import MartletRaft

/// The linearizable reads that are not answered yet. All that came since the last turn share one request
/// to Raft.
struct LinearizableReads {
  fileprivate struct Read {
    var context: UInt64
    /// The tick at which it came.
    var tick: UInt64
  }

  /// A request to Raft. It is lost when the leader changes, and counts as lost after an election timeout.
  fileprivate struct Request {
    var number: UInt64
    var leader: MemberID
    var term: Term
    var tick: UInt64
    var reads: [Read]
  }

  /// Reads for the next request.
  fileprivate var waiting: [Read] = []
  /// Requests under way, oldest first.
  fileprivate var requests: [Request] = []
  /// Reads that may be served when the index is applied.
  fileprivate var confirmed: [(index: LogIndex, reads: [Read])] = []
  fileprivate var nextNumber: UInt64

  /// `firstNumber` must differ from one start of the member to the next, else an answer to a request from
  /// before a restart could be taken for a newer one.
  init(firstNumber: UInt64) {
    nextNumber = firstNumber
  }
}

extension ReplicaMachine {
  /// Requests a linearizable read; `context` comes back in `ReplicaOutput.readyReads`, or in `lostReads`
  /// when no leader has confirmed it for too long. A lone member does not wait until it leads.
  package func requestRead(_ context: UInt64) {
    reads.waiting.append(LinearizableReads.Read(context: context, tick: tickCount))
  }

  /// Makes one request for all reads that have none, or whose request was lost: an answer to that does not
  /// count any more. Gives up the reads that have waited for too long.
  func requestReadIndex(into output: inout ReplicaOutput) {
    let timeout = UInt64(configuration.raft.electionTimeoutTicks)
    while let oldest = reads.requests.first,
      oldest.leader != raft.leader || oldest.term != raft.term
        || oldest.tick + timeout <= tickCount
    {
      reads.waiting += oldest.reads
      reads.requests.removeFirst()
    }
    guard !reads.waiting.isEmpty else { return }
    let isHopeless = isAlone && raft.leader == .none
    let (now, patience) = (tickCount, isHopeless ? 0 : UInt64(configuration.patienceTicks) + 1)
    output.lostReads = reads.waiting.filter { $0.tick + patience <= now }.map(\.context)
    reads.waiting.removeAll { $0.tick + patience <= now }
    guard !reads.waiting.isEmpty, raft.leader != .none else { return }
    raft.requestReadIndex(reads.nextNumber)
    reads.requests.append(
      LinearizableReads.Request(
        number: reads.nextNumber,
        leader: raft.leader,
        term: raft.term,
        tick: tickCount,
        reads: reads.waiting
      )
    )
    reads.nextNumber &+= 1
    reads.waiting = []
  }

  func take(_ answers: [ReadState]) {
    for answer in answers {
      guard let place = reads.requests.firstIndex(where: { $0.number == answer.context }) else {
        continue
      }
      reads.confirmed.append((answer.index, reads.requests.remove(at: place).reads))
    }
  }

  /// Hands out the reads whose index is applied.
  func serveReads(into output: inout ReplicaOutput) {
    for (index, served) in reads.confirmed where index <= applied.index {
      output.readyReads += served.map(\.context)
    }
    reads.confirmed.removeAll { $0.index <= applied.index }
  }
}
