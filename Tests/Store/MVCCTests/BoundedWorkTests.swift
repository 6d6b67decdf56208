import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import Testing

/// Deletions, compactions and sorted ranges that are larger than the memory which they may take.
struct BoundedWorkTests {
  private static func key(_ number: Int) -> [UInt8] { Array("k\(10_000 + number)".utf8) }

  private static let all = Pb.RangeRequest(key: Array("k".utf8), rangeEnd: Array("l".utf8))

  private func store(of count: Int, value: (Int) -> [UInt8] = { _ in [1] }) throws -> StoreHarness {
    let harness = try StoreHarness()
    for number in 0..<count {
      _ = try harness.put(Pb.PutRequest(key: Self.key(number), value: value(number)))
    }
    try harness.flush()
    return harness
  }

  private func storedCount(_ harness: StoreHarness) throws -> Int {
    try #require(harness.disk.content(at: "db")).recordCount
  }

  @Test(arguments: [false, true])
  func aCompactionKeepsBorrowedKeysUntilTheyAreFlushed(ofRange: Bool) throws {
    let harness = try store(of: 500)
    let store = harness.store
    try harness.delete("k", "l")
    try harness.put("m", "v")
    if ofRange {
      store.withApplyBatch {
        store.compactRange(key: Self.all.key, end: Self.all.rangeEnd, at: store.appliedRevision)
      }
    } else {
      try harness.compact(store.currentRevision.rawValue)
    }
    for _ in 0..<5 { #expect(try store.compactionStep(limit: 10_000)) }
    #expect(store.isCompactionWaiting && store.wantsFlush && store.waitingDeletions == 0)
    // Overdue readers lose their pins, but the keys must stay.
    store.revokePins()
    #expect(try store.compactionStep(limit: 10_000) && store.isCompactionWaiting)
    try harness.finishCompaction()
    #expect(try storedCount(harness) == 1)
  }

  @Test func aCompactionDeletesWhatItHasFoundBeforeItContinues() throws {
    let harness = try store(of: 2000)
    let store = harness.store
    store.compactionLimits.droppedMax = 50
    store.compactionLimits.waitingMax = 200
    try harness.delete("k", "l")
    try harness.put("m", "v")
    try harness.compact(store.currentRevision.rawValue)
    var waitingMax = 0
    while try store.compactionStep(limit: 30) {
      waitingMax = max(waitingMax, store.waitingDeletions)
      if store.wantsFlush { try harness.flush() }
    }
    #expect((200..<300).contains(waitingMax))
    #expect(try storedCount(harness) == 1)
  }

  @Test func aDiscardedResponseHasNoPairs() throws {
    let harness = try store(of: 50)
    let deletion = Pb.DeleteRangeRequest(
      key: Self.all.key,
      rangeEnd: Self.all.rangeEnd,
      prevKV: true
    )
    let txn = Pb.TxnRequest(success: [
      Pb.RequestOp(request: .requestRange(Self.all)),
      Pb.RequestOp(request: .requestDeleteRange(deletion)),
    ])
    let view: Pb.TxnRequest.View = try harness.view(txn)
    var reply = ByteWriter()
    harness.store.beginBatch()
    let pieces = try harness.store.txn(
      view,
      header: StoreHarness.header,
      reply: &reply,
      pairBytesMax: nil
    )
    harness.store.endBatch()
    let byteCount = reply.count
    #expect(pieces == nil && byteCount < 50)
    #expect(try harness.range(Self.all).count == 0)
  }

  /// The values take several samples, have long common prefixes, and many are equal.
  @Test(arguments: [0, 1, 1500], [Pb.RangeRequest.SortOrder.ascend, .descend])
  func pairsAreSortedByValuesThatExceedTheSample(
    limit: Int,
    order: Pb.RangeRequest.SortOrder
  ) throws {
    let count = 4000
    func rank(_ number: Int) -> Int { number * 7919 % 1237 }
    let harness = try store(of: count) { number in
      [UInt8](repeating: 7, count: 1500) + [UInt8(rank(number) >> 8), UInt8(rank(number) & 0xff)]
    }
    var request = Self.all
    request.sortTarget = .value
    request.sortOrder = order
    request.limit = Int64(limit)
    request.keysOnly = true
    let sign = order == .descend ? -1 : 1
    let sorted = (0..<count).sorted { (sign * rank($0), $0) < (sign * rank($1), $1) }
    let response = try harness.pieces(request, bytesMax: 1 << 16)
    #expect(response.kvs.map(\.key) == sorted.prefix(limit == 0 ? count : limit).map(Self.key))
    #expect(response.count == Int64(count) && response.more == (limit > 0))
  }

  @Test(arguments: [Pb.RangeRequest.SortTarget.key, .mod, .create, .version], [1, 1200])
  func aLimitKeepsTheFirstPairsOfALongRange(target: Pb.RangeRequest.SortTarget, limit: Int) throws {
    let harness = try store(of: 3500)
    for number in stride(from: 0, to: 3500, by: 7) {
      _ = try harness.put(Pb.PutRequest(key: Self.key(number * 13 % 3500)))
    }
    var request = Self.all
    request.sortTarget = target
    request.sortOrder = .descend
    request.minModRevision = 100
    let whole = try harness.range(request)
    request.limit = Int64(limit)
    let cut = try harness.pieces(request, bytesMax: 1 << 16)
    #expect(cut.kvs == Array(whole.kvs.prefix(limit)) && cut.more && cut.count == 3500)
  }

  /// As the contenders for a lock ask for it. At the past revision, some keys have changed since, and some were deleted.
  @Test(arguments: [Pb.RangeRequest.SortTarget.mod, .create, .version])
  func theFirstPairIsThatOfTheWholeRange(target: Pb.RangeRequest.SortTarget) throws {
    let count: Int = 2000
    let harness = try StoreHarness()
    for step in 0..<count + 50 {
      _ = try harness.put(Pb.PutRequest(key: Self.key(step * 7919 % count)))
    }
    let past: Int64 = harness.store.currentRevision.rawValue
    for step in 0..<50 {
      _ = try harness.delete(Pb.DeleteRangeRequest(key: Self.key(step * 2 * 7919 % count)))
      _ = try harness.put(Pb.PutRequest(key: Self.key(step * 41 * 7919 % count)))
    }
    var request = Self.all
    request.sortTarget = target
    for order in [Pb.RangeRequest.SortOrder.ascend, .descend] {
      for revision in [0, past] {
        for maxCreateRevision in [0, 1, 2, 3, 1500] as [Int64] {
          request.sortOrder = order
          request.revision = revision
          request.maxCreateRevision = maxCreateRevision
          request.limit = 0
          var expected: Pb.RangeResponse = try harness.range(request)
          expected.more = expected.kvs.count > 1
          expected.kvs = Array(expected.kvs.prefix(1))
          request.limit = 1
          #expect(try harness.range(request) == expected, "\(request)")
          #expect(try harness.pieces(request, bytesMax: 1 << 16) == expected, "\(request)")
        }
      }
    }
  }

  @Test func sortedRangesShareABudget() throws {
    let harness = try store(of: 3000)
    harness.store.gatherBudget = GatherBudget(bytesMax: 50_000, uncountedBytesMax: 40_000)
    var request = Self.all
    request.sortOrder = .descend
    // Alone, a range may exceed the budget.
    let view: Pb.RangeRequest.View = try harness.view(request)
    let held = try harness.store.pieces(
      of: view,
      header: StoreHarness.header,
      reader: harness.reader
    )
    #expect(throws: StoreError.overloaded) { try harness.range(request) }
    // Small results and changes are never refused.
    var limited = request
    limited.limit = 1
    limited.maxModRevision = 1000
    #expect(try harness.range(limited).kvs.map(\.key) == [Self.key(998)])
    let txn = Pb.TxnRequest(success: [Pb.RequestOp(request: .requestRange(request))])
    #expect(try harness.txn(txn).succeeded)
    let response: Pb.RangeResponse = try harness.whole(held, 1 << 16)
    #expect(try harness.range(request) == response)
  }

  @Test func anInstallWithoutContentReadsItFromTheFile() throws {
    let source = try store(of: 100)
    let target = try store(of: 300)
    try target.delete("k", "l")
    target.disk.setContent(source.disk.content(at: "db"), at: "copy")
    try target.store.install(nil, from: "copy") {}
    #expect(try target.range(Self.all) == source.range(Self.all))
    #expect(target.store.stateHash == source.store.stateHash && target.store.findFault() == nil)
  }

  /// The memory may not suffice for two indexes. The hash is interrupted before, within or at the end of the tombstones.
  @Test(arguments: [1, 450, 600], [false, true])
  func aReadInProgressDoesNotRetainTheOldIndex(visitCount: Int, isFlushed: Bool) throws {
    let source = try store(of: 100)
    let target = try store(of: 300)
    try target.delete("k", "l")
    target.disk.setContent(source.disk.content(at: "db"), at: "copy")
    weak var old: KeyIndex?
    old = target.store.index
    var visits = 0
    let hash = try target.store.hashKV(revision: Revision(0), reader: target.store.makeReader()) {
      visits += 1
      guard visits == visitCount else { return false }
      #expect(throws: Never.self) {
        if isFlushed { try target.flush() }
        try target.store.install(nil, from: "copy") {}
      }
      #expect(old == nil)
      return false
    }
    #expect(visits > visitCount)
    #expect(try hash == source.store.hashKV(revision: Revision(0), reader: source.reader))
    // Later deletions borrow from the new index.
    try source.delete("k", "l")
    try target.delete("k", "l")
    try target.flush()
    #expect(
      try target.store.hash(reader: target.reader) == source.store.hash(reader: source.reader)
    )
  }
}
