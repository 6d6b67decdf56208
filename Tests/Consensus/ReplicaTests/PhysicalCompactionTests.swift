import MartletBase
import MartletProto
import MartletReplica
import Testing

/// The proposal timeout covers a physical compaction only until its entry is applied.
struct PhysicalCompactionTests {
  private static let timeout: UInt64 = 7_000_000_000

  private let member: DirectMember
  private var pending = PendingProposals(loop: 0, timeoutNanoseconds: Self.timeout)

  /// Proposes a physical compaction as call 1.
  init() throws {
    member = try DirectMember()
    member.lead()
    member.propose(.put, Etcdserverpb.PutRequest(key: [1], value: [1]).encoded(), .none)
    member.run()
    var batch = ProposalBatch(epoch: DirectMember.epoch)
    Etcdserverpb.CompactionRequest(revision: 2, physical: true).encoded().withUnsafeBytes {
      batch.append(.compaction, handle: RequestHandle(loop: 0, call: 1), request: $0)
    }
    let submission = pending.add(batch.take(), count: 1, now: 0)
    member.machine.receive(proposals: submission.block, named: submission.name)
  }

  /// Runs the replica until it is idle, and returns the calls that got a response.
  private mutating func run() -> [UInt64] {
    while let write = member.machine.turn().writes.last {
      member.machine.persisted(through: write.sequence)
    }
    let queue = member.machine.replies[0]
    guard !queue.isEmpty else { return [] }
    let answers = queue.take()
    pending.noteWaitingCompactions(in: answers)
    var calls: [UInt64] = []
    ReplyQueue.forEachAnswer(in: answers) { call, _ in calls.append(call) }
    return calls
  }

  @Test mutating func timesOutBeforeItIsApplied() {
    let overdue = pending.takeOverdue(now: Self.timeout)
    #expect(overdue.map(\.call) == [1])
  }

  @Test mutating func waitsOnceItIsApplied() {
    let early = run()
    let overdue = pending.takeOverdue(now: 100 * Self.timeout)
    #expect(early.isEmpty && overdue.isEmpty)
    member.machine.compacted(to: Revision(2))
    let late = run()
    #expect(late == [1])
  }

  @Test mutating func survivesAChangeOfLeaderOnceItIsApplied() {
    _ = run()
    let retry = pending.retry(through: 1) { _ in .waiting }
    #expect(retry.failed.isEmpty && retry.submissions.isEmpty)
  }
}
