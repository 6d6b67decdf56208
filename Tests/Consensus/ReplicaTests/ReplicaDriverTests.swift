import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage
import Testing

/// What callers wait for in the turns of a replica.
struct ReplicaDriverTests {
  /// Everything is durable at once but flushes, which the test makes.
  private final class Effects: ReplicaEffects, ReplicaResults, @unchecked Sendable {
    var flushes: [ReplicaOutput.Flush] = []
    var written: UInt64?

    func send(_ messages: [RaftMessage]) {}
    func deliver(_ events: EventBlock) {}
    func log(_ work: LogWork) {
      if case .write(let write) = work { written = write.sequence }
    }
    func flush(_ flush: ReplicaOutput.Flush) { flushes.append(flush) }
    func compact() {}
    func noteAutoCompaction(_ completion: CompactionPolicy.Completion) {}
    func noteInstalled(_ mark: LogMark) {}
    func noteFailure(_ failure: ReplicaFailure) {}
    func noteRepairFinished() {}
    func noteCorruption(_ corruption: ReplicaOutput.Corruption) {}
    func markGap() {}
    func deliver(ready: [UInt64], lost: [UInt64]) {}
    func publish(_ machine: ReplicaMachine) {}
    func deliver(_ answers: ByteBlock, to loop: Int) {}
    func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName]) {}
  }

  private let member: DirectMember
  private let driver: ReplicaDriver
  private let effects = Effects()

  init() throws {
    member = try DirectMember()
    driver = ReplicaDriver(member.machine)
    settle()
  }

  private func settle() {
    driver.takeTurn(effects, results: effects)
    while let sequence = effects.written.take() {
      member.machine.persisted(through: sequence)
      driver.takeTurn(effects, results: effects)
    }
  }

  private func put() {
    member.propose(.put, MachineTests.put("a").encoded(), .none)
    settle()
  }

  /// Whoever wants a snapshot does not wait until nobody writes any more.
  @Test func aFlushOfWhatIsAppliedEndsWhileOthersWrite() throws {
    put()
    var outcomes: [Bool] = []
    driver.whenFlushed { outcomes.append((try? $0.get()) != nil) }
    put()
    let flush = try #require(effects.flushes.first)
    put()
    #expect(outcomes.isEmpty)
    try flush.job.run()
    member.store.finish(flush.job)
    driver.receive(.flushed(flush.mark))
    put()
    #expect(outcomes == [true])
    #expect(effects.flushes.count == 1, "nobody waits for the later writes")
  }

  @Test func aFailedFlushIsReported() throws {
    put()
    var outcomes: [Bool] = []
    driver.whenFlushed { outcomes.append((try? $0.get()) != nil) }
    settle()
    driver.receive(.flushFailed(.diskFull(during: "a test")))
    #expect(outcomes == [false])
    driver.whenFlushed { outcomes.append((try? $0.get()) != nil) }
    driver.stop()
    #expect(outcomes == [false, false])
  }

  @Test func theLastFlushHoldsTheWholeLog() throws {
    member.propose(.put, MachineTests.put("in flight").encoded(), .none)
    driver.takeTurn(effects, results: effects)
    let last = member.machine.lastPosition.index
    var outcomes: [Bool] = []
    driver.finish { outcomes.append((try? $0.get()) != nil) }
    driver.takeTurn(effects, results: effects)
    put()
    let flush = try #require(effects.flushes.first)
    try flush.job.run()
    member.store.finish(flush.job)
    driver.receive(.flushed(flush.mark))
    put()
    #expect(outcomes == [true])
    #expect(flush.mark.index == last)
    #expect(member.machine.lastPosition.index == last)
  }

  @Test func theLastFlushDoesNotWaitForAHungLog() {
    put()
    member.propose(.put, MachineTests.put("in flight").encoded(), .none)
    driver.finish { _ in }
    for _ in 0..<100 {
      member.machine.tick()
      driver.takeTurn(effects, results: effects)
    }
    #expect(effects.flushes.last?.mark.index == member.machine.status.applied)
    #expect(member.machine.status.applied < member.machine.lastPosition.index)
  }

  @Test func aReadOfTheOnlyMemberIsServedAtOnce() {
    put()
    settle()
    var outcomes: [Bool] = []
    driver.whenUpToDate { outcomes.append($0) }
    #expect(outcomes == [true])
  }
}
