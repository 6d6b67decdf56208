import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import Testing

struct RangeCompactionTests {
  private let value = String(repeating: "x", count: 10_000)

  private func compactRange(_ harness: StoreHarness, at revision: Int64) {
    let store = harness.store
    store.trackCompactedChanges(key: Array("m".utf8), end: Array("n".utf8))
    store.withApplyBatch {
      store.compactRange(key: Array("m".utf8), end: Array("n".utf8), at: Revision(revision))
    }
  }

  /// Revisions 2 to 5 change keys on both sides of the range, and 6 to 105 a key in it.
  private func filled() throws -> StoreHarness {
    let harness = try StoreHarness()
    compactRange(harness, at: 0)
    for key in ["a", "a", "n", "n"] + Array(repeating: "m1", count: 100) {
      try harness.put(key, value)
    }
    return harness
  }

  private func checkReads(_ harness: StoreHarness) throws {
    #expect(try harness.range("a", revision: 2).kvs.first?.modRevision == 2)
    #expect(try harness.range("a", "m", revision: 2).count == 1)
    #expect(try harness.range("n", "\0", revision: 4).kvs.first?.modRevision == 4)
    #expect(try harness.range("m1", revision: 100).kvs.first?.modRevision == 100)
    for (key, end) in [("m1", ""), ("a", "z"), ("a", "\0"), ("m2", "z")] {
      let request = Pb.RangeRequest(key: Array(key.utf8), rangeEnd: Array(end.utf8), revision: 99)
      let txn = Pb.TxnRequest(success: [Pb.RequestOp(request: .requestRange(request))])
      #expect(throws: StoreError.compacted) { try harness.range(request) }
      #expect(throws: StoreError.compacted) { try harness.pieces(request, bytesMax: 100) }
      #expect(throws: StoreError.compacted) { try harness.txn(txn) }
      #expect(throws: StoreError.compacted) { try harness.txn(txn, readOnly: true) }
    }
  }

  @Test func onlyTheRangeLosesItsHistory() throws {
    let harness = try filled()
    compactRange(harness, at: 100)
    try checkReads(harness)
    try harness.finishCompaction(limit: 7)
    #expect(harness.store.statistics.compactedKeys == 94)
    try checkReads(harness)
    try harness.flush()
    try checkReads(StoreHarness(disk: harness.disk))
  }

  @Test func theSpaceOfTheHistoryIsFreed() throws {
    let harness = try filled()
    let store = harness.store
    let one = store.statistics.liveSpace / 3
    #expect(store.rangeCompactions.historySpace == 99 * one)
    compactRange(harness, at: store.revision(keepingRangeHistory: 30 * one).rawValue)
    #expect((20 * one...30 * one).contains(store.rangeCompactions.historySpace))
    #expect(store.statistics.historySpace == store.rangeCompactions.historySpace + 2 * one)
    compactRange(harness, at: 105)
    #expect(store.statistics.historySpace == 2 * one)
    try harness.flush()
    #expect(try StoreHarness(disk: harness.disk).store.statistics.historySpace == 2 * one)
  }

  @Test func historyFromBeforeTheFirstCompactionIsEstimated() throws {
    let harness = try StoreHarness()
    let store = harness.store
    for key in ["a", "m1", "m1", "m2", "m2"] { try harness.put(key, value) }
    try harness.delete("m2")
    compactRange(harness, at: 0)
    #expect(store.rangeCompactions.historySpace == 3 * (store.statistics.liveSpace / 2))
  }

  @Test func theHashDoesNotDependOnHowFarTheRangeIsCompacted() throws {
    let harness = try filled()
    let hash = try harness.hashKV(103)
    compactRange(harness, at: 100)
    #expect(try harness.hashKV(103) == hash)
    try harness.finishCompaction()
    #expect(try harness.hashKV(103) == hash)
    #expect(throws: StoreError.compacted) { try harness.hashKV(99) }
  }

  @Test func removalWaitsOnlyForEarlierReads() throws {
    let harness = try filled()
    let request = Pb.RangeRequest(key: Array("a".utf8), rangeEnd: [0], revision: 50)
    do {
      let earlier = try harness.cursor(request)
      compactRange(harness, at: 100)
      for _ in 0..<10 { #expect(try harness.store.compactionStep(limit: 1000)) }
      #expect(harness.store.statistics.compactedKeys == 0)
      #expect(try harness.next(earlier, bytesMax: 1 << 20).0.kvs.map(\.modRevision) == [3, 50, 5])
    }
    let later = try harness.cursor(Pb.RangeRequest(key: [97], rangeEnd: [98], revision: 2))
    for _ in 0..<10 { _ = try harness.store.compactionStep(limit: 1000) }
    #expect(harness.store.statistics.compactedKeys == 94)
    #expect(try harness.next(later, bytesMax: 1 << 20).0.kvs.map(\.modRevision) == [2])
  }

  @Test func removalNeitherAwaitsNorRevokesReadsOfOtherKeys() throws {
    let harness = try filled()
    let other = try harness.cursor(Pb.RangeRequest(key: [97], rangeEnd: [98], revision: 2))
    let own = try harness.cursor(Pb.RangeRequest(key: [109], rangeEnd: [110], revision: 50))
    compactRange(harness, at: 100)
    #expect(try harness.store.compactionStep(limit: 1000) && harness.store.isCompactionBlockedByPin)
    #expect(harness.store.isRemoving)
    harness.store.revokePins()
    try harness.finishCompaction()
    #expect(harness.store.statistics.compactedKeys == 94 && !harness.store.isRemoving)
    #expect(try harness.next(other, bytesMax: 1 << 20).0.kvs.map(\.modRevision) == [2])
    #expect(throws: StoreError.compacted) { try harness.next(own, bytesMax: 1 << 20) }
  }

  @Test func anInstalledRangeCompactionEndsOnlyTheReadsOfItsKeys() throws {
    let harness = try filled()
    let other = try harness.cursor(Pb.RangeRequest(key: [97], rangeEnd: [98], revision: 2))
    let own = try harness.cursor(Pb.RangeRequest(key: [109], rangeEnd: [110], revision: 50))
    let leader = try filled()
    compactRange(leader, at: 100)
    try leader.finishCompaction()
    try leader.flush()
    harness.disk.setContent(leader.disk.content(at: "db"), at: "copy")
    let copy = MemoryStorage(disk: harness.disk, path: "copy")
    try harness.store.install(StoreContent(reading: copy, leases: nil), from: "copy") {}
    #expect(try harness.next(other, bytesMax: 1 << 20).0.kvs.map(\.modRevision) == [2])
    #expect(throws: StoreError.compacted) { try harness.next(own, bytesMax: 1 << 20) }
  }

  @Test func aFutureRevisionBecomesTheCurrentOne() throws {
    let harness = try filled()
    compactRange(harness, at: 5000)
    #expect(try harness.put("a", "new").header?.revision == 5001)
    #expect(try harness.range("a", revision: 2).count == 1)
  }
}
