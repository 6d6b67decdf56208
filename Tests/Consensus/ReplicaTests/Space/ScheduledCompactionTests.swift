import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica
import Testing

private let second: UInt64 = 1_000_000_000
private let minute = 60 * second
private let hour = 60 * minute

/// Consults the policy once a second while the store gains one revision a second. Returns for each
/// compaction when it was proposed, in seconds since the start, and its revision.
private func run(
  _ mode: CompactionPolicy.Mode,
  seconds: Int64,
  revision: (Int64) -> Int64 = { $0 + 1 },
  succeeds: (Int64) -> Bool = { _ in true },
  isPaused: (Int64) -> Bool = { _ in false }
) -> [[Int64]] {
  var policy = CompactionPolicy(mode)
  var seen = CompactionPolicy.Observation(now: 0, newest: Revision(0))
  var asked: [[Int64]] = []
  for time in 0...seconds {
    seen.now = 12_345 + UInt64(time) * second
    seen.newest = Revision(revision(time))
    seen.isLeader = !isPaused(time)
    if let target = policy.target(seen, revisionKeeping: { _, _ in nil }) {
      asked.append([time, target.rawValue])
      if succeeds(time) { seen.compacted = target }
    }
    _ = policy.takeCompletion(seen)
  }
  return asked
}

@Suite("Automatic compaction in the modes periodic and revision")
struct ScheduledCompactionTests {
  @Test("periodic, at most an hour: every period, at the revision of a period and a check ago")
  func shortPeriod() {
    #expect(
      run(.periodic(nanoseconds: 10 * minute), seconds: 1800)
        == [[600, 1], [1200, 541], [1800, 1141]]
    )
  }

  @Test("periodic, above an hour: first after the period, then hourly")
  func longPeriod() {
    #expect(
      run(.periodic(nanoseconds: 3 * hour), seconds: 5 * 3600)
        == [[10_800, 1], [14_400, 3241], [18_000, 6841]]
    )
  }

  @Test("periodic: a period that is no multiple of the checks is rounded up to one")
  func unevenPeriod() {
    #expect(run(.periodic(nanoseconds: 65 * minute), seconds: 7560) == [[3960, 1], [7560, 3601]])
  }

  @Test("periodic: nothing new, nothing compacted again")
  func idle() {
    let asked = run(
      .periodic(nanoseconds: 10 * minute),
      seconds: 3600,
      revision: { min($0, 5) + 1 }
    )
    #expect(asked == [[600, 1], [1200, 6]])
  }

  @Test("periodic: a failure is tried again at the next check, a tenth of the period later")
  func retry() {
    let asked = run(
      .periodic(nanoseconds: 10 * minute),
      seconds: 1300,
      succeeds: { $0 > 700 }
    )
    #expect(asked == [[600, 1], [660, 1], [720, 61]])
  }

  @Test("a follower proposes nothing, and catches up when it leads")
  func paused() {
    let asked = run(
      .periodic(nanoseconds: 10 * minute),
      seconds: 900,
      isPaused: { $0 < 800 }
    )
    #expect(asked == [[840, 181]])
    let byRevision = run(.revision(count: 10), seconds: 600, isPaused: { $0 < 400 })
    #expect(byRevision == [[600, 591]])
  }

  @Test("revision: every five minutes, keeping the newest ones, not below 1")
  func revision() {
    #expect(
      run(.revision(count: 100), seconds: 900) == [[300, 201], [600, 501], [900, 801]]
    )
    #expect(run(.revision(count: 1000), seconds: 900) == [])
    #expect(
      run(.revision(count: 100), seconds: 900, revision: { min($0, 300) + 1 }) == [[300, 201]]
    )
    #expect(
      run(.revision(count: 100), seconds: 900, succeeds: { $0 > 300 })
        == [[300, 201], [600, 501], [900, 801]]
    )
  }

  @Test("ticking late or seldom asks once, not once per missed check")
  func seldom() {
    var policy = CompactionPolicy(.revision(count: 10))
    let targets = [0, 1, 10 * hour, 10 * hour + 4 * minute, 10 * hour + 5 * minute].map { now in
      let seen = CompactionPolicy.Observation(now: now, newest: Revision(1000))
      _ = policy.takeCompletion(seen)
      return policy.target(seen) { _, _ in nil }?.rawValue
    }
    #expect(targets == [nil, nil, 990, nil, 990])
  }

  @Test("a leader proposes the compaction, and reports it once when it is applied")
  func inTheReplica() throws {
    let mode = CompactionPolicy.Mode.revision(count: 3)
    let member = try DirectMember { $0.compaction = mode }
    member.lead()
    for _ in 0..<10 { member.propose(.put, MachineTests.put("key", "value").encoded(), .none) }
    #expect(member.run().allSatisfy { $0.autoCompaction == nil })
    member.machine.now = 5 * minute
    let proposal = try #require(member.turn().writes.last)
    member.machine.now += 7
    member.machine.persisted(through: proposal.sequence)
    let completions = (member.run() + member.run()).compactMap(\.autoCompaction)
    #expect(completions.map(\.revision) == [Revision(8)])
    #expect(completions.map(\.mode) == [mode])
    #expect(completions.map(\.nanoseconds) == [7])
    #expect(member.store.compactedRevision == Revision(8))
  }
}
