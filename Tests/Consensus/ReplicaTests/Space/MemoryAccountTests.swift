import MartletBase
import MartletMVCC
import MartletProto
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
import Testing

/// A member with a real store and little memory for its data.
private final class SmallMember {
  static let bytesMax: Int = 1 << 20
  static let slackBytes: Int = 128 << 10

  let member: DirectMember
  private var queue: StoreQueue
  private var keyCount: Int = 0

  var account: MemoryAccount { member.machine.memoryAccount }
  var store: Store { member.store }

  init(
    quotaBytes: Int? = .max,
    bytesMax: Int = SmallMember.bytesMax,
    backlogBytesMax: Int? = nil
  ) throws {
    member = try DirectMember {
      if let backlogBytesMax {
        $0.memtableBytesMax = backlogBytesMax / 2
        $0.storageBacklogBytesMax = backlogBytesMax
      }
      $0.compaction = quotaBytes.map { .space(bytesMax: $0, retentionNanoseconds: 0) }
      $0.dataMemory = MemoryAllowance(
        bytes: bytesMax,
        unflushedBytes: 0,
        slackBytes: Self.slackBytes
      )
    }
    queue = StoreQueue(member.store, over: member.base, quotaBytes: nil, reservedBytes: 0)
    member.lead()
  }

  /// Applies a request, and finishes the flushes and compactions that follow.
  func apply(_ operation: ReplicatedOperation, _ request: some Message) {
    member.propose(operation, request.encoded(), .none)
    var isWorking: Bool = true
    while isWorking {
      for output in member.run() {
        if let flush = output.flush { queue.add(flush) }
        if output.hasCompaction { queue.compact() }
      }
      isWorking = queue.next != nil
      if case .flushed(let mark) = queue.step() { member.machine.flushed(to: mark) }
    }
    member.machine.tick()
    member.run()
  }

  /// Does not run the flushes and compactions that follow.
  func applyWithoutStoreWork(_ operation: ReplicatedOperation, _ request: some Message) {
    member.propose(operation, request.encoded(), .none)
    for output in member.run() {
      if let flush = output.flush { queue.add(flush) }
      if output.hasCompaction { queue.compact() }
    }
  }

  /// Puts a hundred keys in one revision: new ones, or the hundred from `first` on.
  func put(_ prefix: String, first: Int? = nil, valueBytes: Int = 0) {
    let start: Int = first ?? keyCount
    if first == nil { keyCount += 100 }
    let value = [UInt8](repeating: 1, count: valueBytes)
    let puts: [Etcdserverpb.RequestOp] = (start..<start + 100).map {
      .init(
        request: .requestPut(.init(key: Array("\(prefix)/\(1_000_000 + $0)".utf8), value: value))
      )
    }
    apply(.txn, Etcdserverpb.TxnRequest(success: puts))
  }

  func delete(_ prefix: String) {
    let request = Etcdserverpb.DeleteRangeRequest(
      key: Array("\(prefix)/".utf8),
      rangeEnd: Array("\(prefix)0".utf8)
    )
    apply(.deleteRange, request)
  }

  func compact() {
    apply(.compaction, Etcdserverpb.CompactionRequest(revision: store.currentRevision.rawValue))
  }

  /// Repeats `step` until writes are rejected.
  func fill(_ step: () -> Void) {
    for _ in 0..<2000 where !account.isFull { step() }
    #expect(account.isFull)
  }
}

extension MemoryAllowance {
  fileprivate init(bytes: Int, slackBytes: Int = 0) {
    self.init(bytes: bytes, unflushedBytes: 0, slackBytes: slackBytes)
  }
}

/// Compaction for memory, and the rejection of growth.
struct MemoryAccountTests {
  private static let longPrefix = String(repeating: "k", count: 100)

  @Test func shortLivedKeysOfChangingLengthsLevelOff() throws {
    let small = try SmallMember()
    for round in 0..<240 {
      let prefix = String(repeating: "k", count: 10 + round / 20 * 32)
      small.put(prefix)
      small.delete(prefix)
      #expect(small.account.bytesReserved < SmallMember.bytesMax / 2 && !small.account.isFull)
    }
    #expect(small.account.historyBytes > SmallMember.bytesMax / 8, "the newer history stays")
  }

  /// The keys of all rounds together exceed the limit, and none fits into the gap of an earlier one.
  @Test func writesContinueWhileEverLongerKeysAreThinnedOut() throws {
    let small = try SmallMember(quotaBytes: nil)
    for round in 0..<8 {
      let prefix = String(repeating: "k", count: 150 + 8 * round)
      for first in stride(from: 0, to: 1000, by: 100) { small.put(prefix, first: first) }
      let deletions: [Etcdserverpb.RequestOp] = stride(from: 1_000_000, to: 1_001_000, by: 10).map {
        let key = Array("\(prefix)/\($0 + 1)".utf8)
        let end = Array("\(prefix)/\($0 + 10)".utf8)
        return .init(request: .requestDeleteRange(.init(key: key, rangeEnd: end)))
      }
      small.apply(.txn, Etcdserverpb.TxnRequest(success: deletions))
      small.apply(.put, Etcdserverpb.PutRequest(key: [1]))
      small.compact()
      #expect(!small.account.isFull && !small.account.isNearCeiling)
    }
    #expect(small.store.statistics.keys == 801)
    #expect(small.account.bytesReserved < SmallMember.bytesMax / 3)
  }

  @Test func aLeaderCompactsForThePeersThatCanHoldTheLiveKeys() throws {
    let small = try SmallMember(bytesMax: 1 << 30)
    small.member.machine.notePeerMemory([
      MemberID(1): MemoryAllowance(bytes: 1),
      MemberID(2): MemoryAllowance(bytes: SmallMember.bytesMax),
    ])
    for _ in 0..<60 {
      small.put(Self.longPrefix)
      small.delete(Self.longPrefix)
    }
    let expected: Range<Int> = SmallMember.bytesMax / 8..<SmallMember.bytesMax / 2
    #expect(expected.contains(small.account.historyBytes))
  }

  @Test func membersRejectGrowthForASmallerVoter() throws {
    let cluster = try DirectCluster {
      $0.dataMemory = MemoryAllowance(bytes: 1 << 30, unflushedBytes: 0, slackBytes: 0)
    }
    let leader = try cluster.elect()
    let small = cluster.followers[0]
    let others = [leader, cluster.followers[1]]
    let id = try #require(cluster.id(of: small))
    func note(slackBytes: Int) {
      let memory = MemoryAllowance(bytes: 1000, slackBytes: slackBytes)
      for member in others { member.machine.notePeerMemory([id: memory]) }
    }
    func rejections() -> [Bool] { others.map(\.machine.memoryAccount.rejectsGrowth) }
    note(slackBytes: 10_000)
    cluster.put("short", call: 1, at: leader)
    cluster.pass(ticks: 1)
    #expect(rejections() == [false, false])

    cluster.put(String(repeating: "long", count: 500), call: 2, at: leader)
    cluster.pass(ticks: 1)
    for tick in 0..<60 {
      if tick == 30 { cluster.cutOff(small) }
      cluster.pass(ticks: 1)
      #expect(rejections() == [true, true])
    }
    #expect(!leader.machine.memoryAccount.isFull)

    note(slackBytes: 0)
    cluster.pass(ticks: 1)
    #expect(rejections() == [false, false], "the voter cannot hold the data in any case")
  }

  @Test(arguments: [false, true])
  func writesWaitForALargeDeletionOnlyAtAFullMember(isFull: Bool) throws {
    let small = try SmallMember(backlogBytesMax: 64 << 10)
    for _ in 0..<10 { small.put(Self.longPrefix) }
    if isFull { small.fill { small.put(Self.longPrefix) } }
    let deletion: Int64 = small.store.currentRevision.rawValue + 1
    small.applyWithoutStoreWork(
      .deleteRange,
      Etcdserverpb.DeleteRangeRequest(key: [0], rangeEnd: [0])
    )
    small.applyWithoutStoreWork(.put, Etcdserverpb.PutRequest(key: [1]))
    #expect(small.store.currentRevision.rawValue == deletion + (isFull ? 0 : 1))

    small.apply(.put, Etcdserverpb.PutRequest(key: [2]))
    #expect(small.store.currentRevision.rawValue == deletion + 2)
  }

  @Test(arguments: [false, true])
  func writesWaitForARemovalUnlessItFails(fails: Bool) throws {
    let small = try SmallMember(quotaBytes: nil)
    for _ in 0..<100 { small.put(Self.longPrefix) }
    small.delete(Self.longPrefix)
    small.put("other")
    small.put("other")
    let before: Revision = small.store.currentRevision
    small.applyWithoutStoreWork(
      .compaction,
      Etcdserverpb.CompactionRequest(revision: before.rawValue - 1)
    )
    small.applyWithoutStoreWork(.put, Etcdserverpb.PutRequest(key: [1]))
    #expect(small.account.awaitsRemoval && small.store.currentRevision == before)

    if fails {
      small.member.machine.compactionFailed()
      small.member.run()
      small.member.run()
    } else {
      small.apply(.deleteRange, Etcdserverpb.DeleteRangeRequest(key: [2]))
    }
    #expect(small.store.currentRevision > before && small.account.isFull == fails)
  }

  /// Only 12 of these keys fit into a page of the slab, so the reserved memory is near its ceiling when the store is full.
  @Test func gapsInTheIndexDoNotCostADeletionItsUndo() throws {
    let small = try SmallMember(bytesMax: 1600 << 10)
    let prefix = String(repeating: "k", count: 266)
    small.fill { small.put(prefix) }
    let before: Revision = small.store.currentRevision
    small.delete(prefix)
    #expect(!small.account.isFull && small.store.compactedRevision <= before)
  }

  @Test func updatesOfFewKeysLevelOff() throws {
    let small = try SmallMember(bytesMax: 256 << 10)
    for _ in 0..<200 {
      small.put("hot", first: 0)
      #expect(small.account.bytesReserved < 192 << 10 && !small.account.isFull)
    }
  }

  @Test func writesResumeAfterADeletion() throws {
    let small = try SmallMember()
    small.fill { small.put(Self.longPrefix) }
    #expect(small.account.bytesUsed > SmallMember.bytesMax / 4 * 3)
    let before: Revision = small.store.currentRevision
    small.delete(Self.longPrefix)
    #expect(!small.account.isFull && small.store.compactedRevision <= before)
    for _ in 0..<40 {
      small.put("other" + Self.longPrefix)
      #expect(!small.account.isFull)
    }
    #expect(small.store.compactedRevision > before)
  }

  @Test func withoutAutomaticCompactionHistoryCounts() throws {
    let small = try SmallMember(quotaBytes: nil)
    small.fill {
      small.put(Self.longPrefix)
      small.delete(Self.longPrefix)
    }
    #expect(small.account.liveBytes == 0 && small.store.compactedRevision < Revision(1))
    small.compact()
    #expect(!small.account.isFull && small.account.bytesReserved < SmallMember.bytesMax / 8)
  }

  /// The keys stay in the index until there is a later revision to compact at, which takes a write.
  @Test func aCompactionAtTheDeletionAdmitsWrites() throws {
    let small = try SmallMember(quotaBytes: nil)
    for _ in 0..<100 { small.put(Self.longPrefix) }
    small.delete(Self.longPrefix)
    #expect(small.account.isFull)
    small.compact()
    #expect(!small.account.isFull)
    small.put("other")
    #expect(small.account.isFull)
    small.compact()
    #expect(!small.account.isFull && small.account.bytesReserved < SmallMember.bytesMax / 8)
  }

  @Test func leasesCountUntilTheyEnd() throws {
    let small = try SmallMember(bytesMax: 32 << 10)
    var count: Int64 = 0
    small.fill {
      count += 1
      small.apply(.leaseGrant, Etcdserverpb.LeaseGrantRequest(ttl: 3600, id: count))
    }
    for id in 1...count { small.apply(.leaseRevoke, Etcdserverpb.LeaseRevokeRequest(id: id)) }
    #expect(!small.account.isFull)
  }

  /// The live keys take a share of the quota, and the history nearly its whole budget. With empty values, the tombstones take
  /// almost as much as the keys.
  @Test(arguments: [0, 200], [30, 80, 100])
  func aDeletionAloneNeverCostsItsUndo(valueBytes: Int, livePercent: Int) throws {
    let quota: Int = 1 << 20
    let small = try SmallMember(quotaBytes: quota, bytesMax: 1 << 30)
    let statistics: StoreStatistics = small.store.statistics
    while statistics.liveSpace < quota / 100 * livePercent {
      small.put("keys", valueBytes: valueBytes)
    }
    while statistics.historySpace < (quota - statistics.liveSpace) / 3 {
      small.put("hot", first: 0)
    }
    let before: Revision = small.store.currentRevision
    let compacted: Revision = small.store.compactedRevision
    small.delete("keys")
    #expect(small.store.compactedRevision == compacted)

    while small.store.compactedRevision == compacted { small.put("hot", first: 0) }
    if livePercent == 30 {
      #expect(small.store.compactedRevision < before, "older history goes first")
    }
    for _ in 0..<200 where small.store.compactedRevision <= before { small.put("hot", first: 0) }
    #expect(small.store.compactedRevision > before)
  }

  @Test(arguments: [32, 64, 128, 256, 1024, 16 << 10])
  func theAllowanceLeavesRoomForADeletionOfAllKeys(mebibytes: Int) throws {
    let limit: Int = mebibytes << 20
    var configuration = ReplicaConfiguration(
      memberID: .none,
      epoch: 1,
      loopCount: 1,
      name: "m",
      clientURLs: []
    )
    configuration.fit(to: MemoryPlan(limitBytes: limit))
    let allowance = try #require(configuration.dataMemory)
    let keyCount: Int = limit / 200
    #expect(
      allowance.bytesMax(liveKeyCount: keyCount) + 12 * keyCount + allowance.slackBytes < limit
    )
    #expect(allowance.bytesMax(liveKeyCount: 0) >= limit / (mebibytes < 128 ? 4 : 2))
  }
}
