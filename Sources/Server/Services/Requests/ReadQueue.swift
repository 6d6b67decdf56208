import MartletMember
import MartletRPC
import MartletReplica
import MartletThreads

/// Linearizable reads of one event loop that wait until the replica confirms them. They wait in rounds: all
/// reads that come before a round is closed share it.
struct ReadQueue {
  struct Read {
    var request: ReadRequest
    var call: CallID
    /// See `RequestLoop.admit`.
    var stamp: PublishedAuth.Stamp?
  }

  private struct Round {
    var context: UInt64
    var begin: UInt64
    var reads: [Read]
  }

  private var open: [Read] = []
  private var openBegin: UInt64 = 0
  private var rounds: [Round] = []
  private var nextRound: UInt64 = 0

  /// Reads that wait, and the bytes of their requests.
  private(set) var count = 0
  private(set) var byteCount = 0

  /// When the oldest round began, in nanoseconds of the monotonic clock; nil when none is in
  /// flight.
  var oldestBegin: UInt64? { rounds.first?.begin }

  /// Adds a read to the round that is about to start. Returns whether it is the first one, for which the
  /// caller has to schedule `closeRound`.
  mutating func append(
    _ request: ReadRequest,
    _ call: CallID,
    _ stamp: PublishedAuth.Stamp?,
    now: MonotonicTime
  ) -> Bool {
    open.append(Read(request: request, call: call, stamp: stamp))
    count += 1
    byteCount += request.byteCount
    if open.count == 1 { openBegin = now.nanoseconds }
    return open.count == 1
  }

  /// Starts the round and returns its context, by which the replica names it.
  mutating func closeRound(loop: Int) -> UInt64 {
    let context = ReadContext.make(round: nextRound, loop: loop)
    nextRound += 1
    rounds.append(Round(context: context, begin: openBegin, reads: open))
    open = []
    return context
  }

  /// Removes a round that is over and returns its reads.
  mutating func takeRound(_ context: UInt64) -> [Read] {
    guard let index = rounds.firstIndex(where: { $0.context == context }) else { return [] }
    return remove(index)
  }

  /// Removes the rounds that began before `cutoff`, in nanoseconds of the monotonic clock, and returns their
  /// reads.
  mutating func takeOverdue(before cutoff: UInt64) -> [Read] {
    var overdue: [Read] = []
    while let oldest = rounds.first, oldest.begin < cutoff { overdue += remove(0) }
    return overdue
  }

  private mutating func remove(_ index: Int) -> [Read] {
    let reads = rounds.remove(at: index).reads
    count -= reads.count
    byteCount -= reads.reduce(0) { $0 + $1.request.byteCount }
    return reads
  }
}
