import Foundation
import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import MartletTestSupport
import Synchronization
import Testing

/// A store, and a dictionary of its live keys with their revisions.
private final class ModelledStore {
  let harness: StoreHarness
  private(set) var model: [[UInt8]: Int64] = [:]

  var store: Store { harness.store }
  /// The memory of the index that holds nothing.
  var gapBytes: Int { store.index.bytesReserved - store.index.bytesUsed }

  init() throws {
    harness = try StoreHarness()
  }

  /// Keys sort by their numbers. These come last, so that separators are as long as the keys.
  static func key(_ number: Int, bytes: Int) -> [UInt8] {
    [UInt8](repeating: UInt8(ascii: "k"), count: bytes - 7) + Array("\(1_000_000 + number)".utf8)
  }

  func put(_ keys: [[UInt8]]) throws {
    try apply(keys) {
      .requestPut(Pb.PutRequest(key: $0))
    } then: {
      model[$0] = $1
    }
  }

  func delete(_ keys: [[UInt8]]) throws {
    try apply(keys) {
      .requestDeleteRange(Pb.DeleteRangeRequest(key: $0))
    } then: { key, _ in
      model[key] = nil
    }
  }

  /// The tombstones borrow their keys until the next flush.
  func deleteRange(from key: [UInt8], to end: [UInt8]) throws {
    store.copiedTombstoneBytesMax = 0
    _ = try harness.delete(Pb.DeleteRangeRequest(key: key, rangeEnd: end))
    model = model.filter { !NaiveStore.contains(key, end, $0.key) }
  }

  /// Makes all deletions so far removable.
  func compact() throws {
    try put([[1]])
    try harness.compact(store.currentRevision.rawValue)
  }

  func check(_ note: Comment? = nil) throws {
    try #require(store.index.brokenInvariant() == nil, note)
    try check(harness, note)
  }

  /// The file has the same content, so no tombstone was written with the bytes of another key.
  func checkAfterRestart(_ note: Comment? = nil) throws {
    try harness.flush()
    try check(StoreHarness(disk: harness.disk), note)
  }

  private func check(_ harness: StoreHarness, _ note: Comment?) throws {
    let pairs = try harness.range(Pb.RangeRequest(key: [0], rangeEnd: [0], keysOnly: true)).kvs
    let isEqual = pairs.count == model.count && pairs.allSatisfy { model[$0.key] == $0.modRevision }
    try #require(isEqual, note)
  }

  private func apply(
    _ keys: [[UInt8]],
    _ request: ([UInt8]) -> Pb.RequestOp.Request,
    then note: ([UInt8], Int64) -> Void
  ) throws {
    for start in stride(from: 0, to: keys.count, by: 100) {
      let part = keys[start...].prefix(100)
      _ = try harness.txn(Pb.TxnRequest(success: part.map { Pb.RequestOp(request: request($0)) }))
      for key in part { note(key, store.currentRevision.rawValue) }
    }
  }
}

/// The key index returns the memory of removed keys, although their neighbours stay.
struct IndexPackingTests {
  /// A page each for records, separators and leaves.
  private static let gapBytesMax = 3 * max(32 << 10, sysconf(Int32(_SC_PAGESIZE)))

  @Test(arguments: [(16, 6000), (270, 2000), (300, 2000), (3000, 300)], [2, 4, 10])
  func aCompactionLeavesNoGaps(keys: (bytes: Int, count: Int), oneIn: Int) throws {
    let subject = try ModelledStore()
    let all = (0..<keys.count).map { ModelledStore.key($0, bytes: keys.bytes) }
    try subject.put(all)
    try subject.delete(all.indices.filter { $0 % oneIn != 0 }.map { all[$0] })
    try subject.compact()
    try subject.harness.finishCompaction()
    try subject.check()
    // The account's estimate assumes leaves that are half full. It leaves out separators and the ends of pages.
    let account = subject.store.account
    #expect(account.indexBytesUsed < account.live.memory / 16 * 17)
    #expect(account.indexBytesReserved < account.live.memory / 8 * 9 + Self.gapBytesMax)
  }

  @Test func borrowedKeysStayUntilTheyAreFlushed() throws {
    let subject = try ModelledStore()
    let all = (0..<3000).map { ModelledStore.key($0, bytes: 200) }
    try subject.put(all)
    try subject.delete(all.indices.filter { $0 % 4 != 0 }.map { all[$0] })
    try subject.compact()
    try subject.deleteRange(from: all[0], to: all[2800])
    try subject.put([all[0], all[400]])
    while try subject.store.compactionStep(limit: 50), !subject.store.isCompactionWaiting {}
    #expect(subject.gapBytes > 2 * Self.gapBytesMax)
    // These keys would take the pages of any borrowed key that has moved.
    try subject.put((0..<300).map { ModelledStore.key($0, bytes: 100) })
    try subject.harness.finishCompaction()
    #expect(subject.gapBytes < Self.gapBytesMax)
    try subject.check()
    try subject.checkAfterRestart()
  }

  /// Puts, deletions and flushes come between the steps of compactions.
  @Test(arguments: 1...4 as ClosedRange<UInt64>)
  func agreesWithADictionary(seed: UInt64) throws {
    var random = SeededGenerator(seed: seed)
    let subject = try ModelledStore()
    func someKeys(_ count: Int, bytes: Int) -> [[UInt8]] {
      Set((0..<count).map { _ in random.below(3000) }).sorted().shuffled(using: &random)
        .map { ModelledStore.key($0, bytes: bytes) }
    }
    for round in 0..<4 {
      let bytes = [20, 28, 250, 400, 4100][random.below(5)]
      let added = someKeys(bytes > 4000 ? 100 : 900, bytes: bytes)
      try subject.put(added)
      try subject.delete(added.filter { _ in !random.oneIn(4) })
      try subject.compact()
      while try subject.store.compactionStep(limit: 1 + random.below(100)) {
        if subject.store.isCompactionWaiting { try subject.harness.flush() }
        switch random.below(8) {
        case 0, 1:
          try subject.put(someKeys(10, bytes: bytes))
        case 2:
          let first = random.below(3000)
          try subject.deleteRange(
            from: ModelledStore.key(first, bytes: bytes),
            to: ModelledStore.key(first + 60, bytes: bytes)
          )
        default: break
        }
      }
      try subject.check("seed \(seed), round \(round)")
    }
    try subject.checkAfterRestart("seed \(seed)")
  }

  @Test(.tags(.threads))
  func readersSeeEveryKeyWhileItMoves() throws {
    let subject = try ModelledStore()
    let all = (0..<2000).map { ModelledStore.key($0, bytes: 60) }
    let kept = all.indices.filter { $0 % 5 == 0 }.map { all[$0] }
    try subject.put(all)
    try subject.delete(all.indices.filter { $0 % 5 != 0 }.map { all[$0] })
    try subject.compact()
    let store = subject.store
    let isDone = Atomic<Bool>(false)
    let readCount = Atomic<Int>(0)
    let group = DispatchGroup()
    DispatchQueue.global().async(group: group) {
      let reader = store.makeReader()
      while !isDone.load(ordering: .acquiring) {
        let found = try? Self.keys(in: store, reader)
        let isEqual = found == kept
        #expect(isEqual)
        readCount.add(1, ordering: .releasing)
      }
    }
    defer {
      isDone.store(true, ordering: .releasing)
      group.wait()
    }
    while readCount.load(ordering: .acquiring) == 0 { sched_yield() }
    try subject.harness.finishCompaction(limit: 5)
    #expect(subject.gapBytes < Self.gapBytesMax)
  }

  private static func keys(in store: Store, _ reader: StoreReader) throws -> [[UInt8]] {
    let arena = Arena()
    let request = Pb.RangeRequest(key: [2], rangeEnd: [0], keysOnly: true)
    let view = try request.encoded().withUnsafeBytes {
      try Pb.RangeRequest.View(decoding: $0, in: arena)
    }
    var reply = ByteWriter()
    try store.range(view, header: StoreHarness.header, reader: reader, into: &reply)
    withExtendedLifetime(arena) {}
    return try Pb.RangeResponse(decoding: reply.bytes).kvs.map(\.key)
  }
}
