package import MartletBase

/// The proposals of one event loop that have no response yet. Names their blocks, finds those that have timed
/// out, and proposes again those that the replica reports as lost. The server and the simulator drive the
/// same value; times are nanoseconds of the owner's clock.
///
/// Proposals are answered in the order of their batches, so counting the answers shows when a batch is
/// complete, as long as no proposal is lost. In a cluster of several members some may be lost, and then the
/// count completes batches too early. So a batch that seems complete is kept if one of its calls is still
/// open.
package struct PendingProposals {
  /// A block for `ReplicaMachine.receive(proposals:named:)` or `receive(membership:named:)`. The owner hands
  /// blocks to the replica in the order in which it gets them.
  package struct Submission: Sendable {
    package var name: ProposalBlockName
    package var block: ByteBlock
    /// Whether the block has a membership change.
    package var isMembership: Bool
  }

  /// The state of the call that a proposal belongs to.
  package enum CallState {
    /// It has its response, or has ended.
    case closed
    /// It waits for the response to its only proposal.
    case waiting
    /// It is a stream that waits for responses, all of whose proposals have the same handle.
    case streaming
  }

  /// The work that results from lost proposals.
  package struct Retry {
    package var submissions: [Submission] = []
    /// Calls whose proposals cannot be repeated safely. They must end with an unknown outcome.
    package var failed: [UInt64] = []
    /// Calls that were closed already.
    package var closed: [UInt64] = []
  }

  private struct Batch {
    /// See `ProposalBlockName.sequence`.
    var sequence: UInt64
    var begin: UInt64
    var deadline: UInt64
    var unanswered: Int
    var block: ByteBlock
    var isMembership: Bool
  }

  private let loop: Int
  private let timeoutNanoseconds: UInt64
  private var batches: [Batch] = []
  private var first = 0
  /// Batches that are not counted any more: they seemed complete and still have open calls, were proposed
  /// again, or it is unknown what became of them.
  private var stragglers: [Batch] = []
  private var lastSequence: UInt64 = 0
  /// Up to this block it is unknown whether proposals without an answer were applied.
  private var unknownThrough: UInt64 = 0
  /// Proposals handed over that have no answer yet.
  package private(set) var unanswered = 0
  /// The bytes of the batches that are kept.
  package private(set) var byteCount = 0

  /// Batches before `first` are removed from the array when there are this many.
  private static let compactionCount = 256

  package init(loop: Int, timeoutNanoseconds: UInt64) {
    self.loop = loop
    self.timeoutNanoseconds = timeoutNanoseconds
  }

  /// Adds a block of `count` proposals from `ProposalBatch.take()`.
  package mutating func add(
    _ block: ByteBlock,
    count: Int,
    isMembership: Bool = false,
    now: UInt64
  ) -> Submission {
    lastSequence += 1
    unanswered += count
    byteCount += block.count
    batches.append(
      Batch(
        sequence: lastSequence,
        begin: now,
        deadline: now + timeoutNanoseconds,
        unanswered: count,
        block: block,
        isMembership: isMembership
      )
    )
    let name = ProposalBlockName(loop: loop, sequence: lastSequence)
    return Submission(name: name, block: block, isMembership: isMembership)
  }

  /// Handles `ReplicaOutput.proposalsNotDone`, after the responses and `markOutcomeUnknown` of the same turn.
  /// The proposals of waiting calls are repeated in new blocks, which keep their deadlines.
  package mutating func retry(
    through sequence: UInt64,
    state: (_ call: UInt64) -> CallState
  ) -> Retry {
    var retry = Retry()
    for var batch in takeNotDone(through: sequence) {
      var repeated: [SharedBytes] = []
      for request in ProposalBatch.requests(in: batch.block) {
        let (call, mayRepeat) = ProposalBatch.call(of: request)
        switch state(call) {
        case .closed: retry.closed.append(call)
        case .waiting where mayRepeat: repeated.append(request)
        // A compaction may have been applied, and of a stream's proposals this one may have its response.
        case .waiting, .streaming: retry.failed.append(call)
        }
      }
      guard !repeated.isEmpty else { continue }
      lastSequence += 1
      batch.sequence = lastSequence
      batch.block = ProposalBatch.block(of: repeated)
      byteCount += batch.block.count
      stragglers.append(batch)
      let name = ProposalBlockName(loop: loop, sequence: lastSequence)
      retry.submissions.append(
        Submission(name: name, block: batch.block, isMembership: batch.isMembership)
      )
    }
    return retry
  }

  /// Notes `count` answers. `isOpen` returns whether a call still waits for its answer; it is nil where no
  /// proposal can be lost.
  package mutating func noteAnswered(_ count: Int, isOpen: ((_ call: UInt64) -> Bool)?) {
    var left = count
    while left > 0, first < batches.count {
      let part = min(left, batches[first].unanswered)
      batches[first].unanswered -= part
      left -= part
      unanswered -= part
      guard batches[first].unanswered == 0 else { return }
      if let isOpen, ProposalBatch.calls(in: batches[first].block).contains(where: isOpen) {
        byteCount += batches[first].block.count
        stragglers.append(batches[first])
      }
      dropFirst()
    }
  }

  /// Removes the batches whose deadline has passed. Returns their calls, and when each was proposed; some of
  /// the calls may have been answered.
  package mutating func takeOverdue(now: UInt64) -> [(call: UInt64, begin: UInt64)] {
    var calls: [(call: UInt64, begin: UInt64)] = []
    func add(_ batch: Batch) {
      calls += ProposalBatch.calls(in: batch.block).map { ($0, batch.begin) }
    }
    while first < batches.count, batches[first].deadline <= now {
      unanswered -= batches[first].unanswered
      add(batches[first])
      dropFirst()
    }
    for batch in stragglers where batch.deadline <= now {
      byteCount -= batch.block.count
      add(batch)
    }
    stragglers.removeAll { $0.deadline <= now }
    return calls
  }

  /// Removes and returns the batches up to a block: their proposals without an answer were not applied and
  /// never will be. Batches of which that is unknown, see `markOutcomeUnknown`, stay.
  private mutating func takeNotDone(through sequence: UInt64) -> [Batch] {
    var taken: [Batch] = []
    while first < batches.count, batches[first].sequence <= sequence,
      batches[first].sequence > unknownThrough
    {
      unanswered -= batches[first].unanswered
      taken.append(batches[first])
      dropFirst()
    }
    let unknownThrough = unknownThrough
    func isTaken(_ batch: Batch) -> Bool {
      batch.sequence <= sequence && batch.sequence > unknownThrough
    }
    for batch in stragglers where isTaken(batch) {
      byteCount -= batch.block.count
      taken.append(batch)
    }
    stragglers.removeAll(where: isTaken)
    return taken
  }

  /// Notes that it cannot be found out whether the proposals up to a block were applied: those without an
  /// answer only wait for their timeout.
  package mutating func markOutcomeUnknown(through sequence: UInt64) {
    unknownThrough = max(unknownThrough, sequence)
    // They must not take part in the counting, which goes on with later batches.
    while first < batches.count, batches[first].sequence <= sequence {
      unanswered -= batches[first].unanswered
      byteCount += batches[first].block.count
      stragglers.append(batches[first])
      dropFirst()
    }
  }

  private mutating func dropFirst() {
    byteCount -= batches[first].block.count
    first += 1
    // The batches before `first` only take up memory.
    if first == batches.count || first >= Self.compactionCount {
      batches.removeFirst(first)
      first = 0
    }
  }
}
