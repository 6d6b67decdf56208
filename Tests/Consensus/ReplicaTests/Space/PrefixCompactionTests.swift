import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica
import MartletStorage
import Testing

/// A team's rewrites cost only its own history.
struct PrefixCompactionTests {
  private static let quota: Int = 4 << 20
  private static let value = String(repeating: "x", count: 20_000)
  private static let modes: [CompactionPolicy.Mode?] = [
    .space(bytesMax: quota, retentionNanoseconds: 0), .periodic(nanoseconds: 3_600_000_000_000),
    nil,
  ]

  private struct Scene {
    let member: DirectMember
    let quota: StoreQuota

    init(
      _ mode: CompactionPolicy.Mode?,
      limits: [String: Int],
      level: FeatureLevel = .supported
    ) throws {
      member = try DirectMember { $0.offeredLevel = level }
      quota = StoreQuota(store: member.store)
      let rules = SpaceRules(quotaBytes: PrefixCompactionTests.quota, compaction: mode)
      quota.follow(rules)
      member.machine.followSettings { _ in rules }
      member.lead()
      for (prefix, bytes) in limits.sorted(by: { $0.key < $1.key }) { try limit(prefix, bytes) }
    }

    func limit(_ prefix: String, _ bytes: Int) throws {
      let limit = Martletpb.Limit(name: Array(prefix.utf8), bytes: Int64(bytes))
      try apply(.setLimit, Martletpb.SetLimitRequest(limit: limit))
    }

    /// Returns the most that the pairs and their history have taken.
    @discardableResult
    func rewrite(_ key: String, times: Int) throws -> Int {
      var most: Int = 0
      for _ in 0..<times {
        try apply(.put, MachineTests.put(key, PrefixCompactionTests.value))
        most = max(most, member.store.statistics.liveSpace + member.store.statistics.historySpace)
      }
      return most
    }

    /// A small quota allows few unflushed bytes, so the flushes must run.
    func apply(_ operation: ReplicatedOperation, _ request: some MartletProto.Message) throws {
      let before: LogIndex = member.machine.status.applied
      member.propose(operation, request.encoded(), .none)
      while let flush = member.run().compactMap(\.flush).first {
        try flush.job.run()
        member.store.finish(flush.job)
        member.machine.flushed(to: flush.mark)
      }
      try #require(member.machine.status.applied > before)
    }

    func isCompacted(_ prefix: String) -> Bool {
      member.store.compactedRevision(ofPrefix: Array(prefix.utf8)) > Revision(0)
    }
  }

  @Test(arguments: modes, [100_000, 100 * quota])
  func theOthersKeepTheirHistoryAndTheQuota(mode: CompactionPolicy.Mode?, limit: Int) throws {
    let scene = try Scene(mode, limits: ["loud/": limit, "quiet/": 50_000])
    // The quiet team is above its share too.
    try scene.rewrite("quiet/a", times: 10)
    try scene.rewrite("unlimited", times: 10)
    let most: Int = try scene.rewrite("loud/a", times: 500)
    #expect(most < Self.quota * 2 / 3, "\(most) bytes")
    #expect(
      scene.isCompacted("loud/") && !scene.isCompacted("quiet/") && !scene.isCompacted("unlimited")
    )
    #expect(scene.quota.bytesUsed < Self.quota / 10)
    let kept: Int = try #require(scene.member.store.prefixUses().first).historyBytes
    #expect(kept > Self.quota / 5, "the team keeps what the others leave")
  }

  @Test(arguments: modes)
  func aShareDoesNotMatterWhileThereIsSpace(mode: CompactionPolicy.Mode?) throws {
    let scene = try Scene(mode, limits: ["team/": 30_000])
    try scene.rewrite("team/a", times: 90)
    #expect(!scene.isCompacted("team/"))
  }

  @Test func theOtherKeysStillMakeRoomForTheirOwnWrites() throws {
    let scene = try Scene(Self.modes[0], limits: ["team/": 1_000_000])
    try scene.rewrite("team/a", times: 5)
    #expect(try scene.rewrite("unlimited", times: 300) < Self.quota * 2 / 3)
    #expect(scene.isCompacted("unlimited") && scene.member.store.rangeCompactions.all.isEmpty)
  }

  @Test func aLimitThatIsSetLaterCoversTheEarlierHistory() throws {
    let scene = try Scene(Self.modes[0], limits: [:])
    try scene.rewrite("unlimited", times: 5)
    try scene.rewrite("loud/a", times: 90)
    try scene.limit("loud/", 30_000)
    #expect(try scene.rewrite("loud/a", times: 200) < Self.quota * 2 / 3)
    #expect(scene.isCompacted("loud/") && !scene.isCompacted("unlimited"))
  }

  @Test func anInnerPrefixPaysForItself() throws {
    let scene = try Scene(
      Self.modes[0],
      limits: ["t/": 100_000, "t/a/": 1_000_000, "t/b/": 30_000]
    )
    try scene.rewrite("t/b/k", times: 5)
    try scene.rewrite("t/a/k", times: 300)
    #expect(scene.isCompacted("t/a/") && !scene.isCompacted("t/b/"))
  }

  @Test func aDeletionAloneCompactsNothing() throws {
    let scene = try Scene(nil, limits: ["team/": Self.quota])
    for number in 0..<150 { try scene.rewrite("team/\(number)", times: 1) }
    let all = Etcdserverpb.DeleteRangeRequest(
      key: Array("team/".utf8),
      rangeEnd: Array("team0".utf8)
    )
    try scene.apply(.deleteRange, all)
    #expect(scene.member.store.statistics.keys == 0 && !scene.isCompacted("team/"))
  }

  @Test func nothingChangesBeforeTheLevel() throws {
    let scene = try Scene(nil, limits: ["loud/": 30_000], level: .minimum)
    try scene.rewrite("loud/a", times: 150)
    #expect(!scene.isCompacted("loud/") && scene.quota.bytesUsed > Self.quota * 2 / 3)
  }
}
