import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica
import Testing

/// When history goes because its space is needed.
struct SpaceCompactorTests {
  private static let second: UInt64 = 1_000_000_000

  private static func usage(live: Int, history: Int, now: UInt64 = 0) -> SpaceCompactor.Usage {
    SpaceCompactor.Usage(live: live, history: history, newest: Revision(1000), now: now)
  }

  /// Revision n is the oldest that keeps n bytes.
  private static func revision(_ bytes: Int) -> Revision? { Revision(Int64(bytes)) }

  @Test func historyGoesWhenItTakesHalfOfWhatIsFree() {
    let compactor = SpaceCompactor(.init(bytesMax: 1000, retentionNanoseconds: 0))
    func target(_ live: Int, _ history: Int, isLate: Bool = false) -> Revision? {
      compactor.target(
        Self.usage(live: live, history: history),
        isLate: isLate,
        revisionKeeping: Self.revision
      )
    }
    #expect(target(200, 400) == nil)
    #expect(target(200, 401) == Revision(400), "live pairs, and a quarter of the rest")
    #expect(target(200, 600, isLate: true) == nil, "the leader decides")
    #expect(target(200, 601, isLate: true) == Revision(400))
    #expect(target(1000, 0) == nil, "there is nothing to remove")
    #expect(target(1200, 15) == nil, "so little is not worth going through all keys")
    #expect(target(1200, 16) == Revision(1200))
  }

  @Test func allHistoryGoesWhenNoOlderRevisionWouldDo() {
    let compactor = SpaceCompactor(.init(bytesMax: 1000, retentionNanoseconds: 0))
    let target = compactor.target(Self.usage(live: 900, history: 90)) { _ in nil }
    #expect(target == Revision(1000))
  }

  @Test func youngHistoryStaysWhileThereIsRoom() {
    var compactor = SpaceCompactor(.init(bytesMax: 1000, retentionNanoseconds: 60 * Self.second))
    for time in UInt64(0)...200 {
      compactor.tick(Revision(Int64(time)), now: time * Self.second)
    }
    func target(_ history: Int) -> Revision? {
      compactor.target(
        Self.usage(live: 0, history: history, now: 200 * Self.second),
        revisionKeeping: Self.revision
      )
    }
    #expect(target(250) == nil)
    // Up to the revision of a minute ago.
    #expect((138...140).contains(target(251)?.rawValue ?? 0))
    #expect(target(501) == Revision(250), "whatever its age, since the space is needed")
  }

  /// Overwrites of little data never fill the store, without a request for a compaction.
  @Test func aLeaderCompactsByItself() throws {
    let quota = 1 << 20
    let member = try DirectMember {
      $0.spaceCompaction = .init(bytesMax: quota, retentionNanoseconds: 0)
    }
    member.lead()
    let value = String(repeating: "x", count: 3000)
    var most = 0
    for number in 0..<2000 {
      member.propose(.put, MachineTests.put("key-\(number % 10)", value).encoded(), .none)
      member.run()
      let statistics = member.store.statistics
      most = max(most, statistics.liveSpace + statistics.historySpace)
    }
    #expect(member.store.currentRevision == Revision(2001))
    #expect(member.store.compactedRevision > Revision(1500))
    #expect((quota / 3...quota * 2 / 3).contains(most), "\(most) bytes")
  }
}
