import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import Testing

/// The limits of prefixes: what counts, and which writes are rejected.
struct LimitTests {
  private static func table(_ limits: (prefix: String, bytes: Int64, keys: Int64)...) -> LimitTable
  {
    var table = LimitTable()
    for limit in limits {
      _ = table.set(.init(name: Array(limit.prefix.utf8), bytes: limit.bytes, keys: limit.keys))
    }
    return table
  }

  private static func put(_ key: String, _ value: String = "") -> Pb.RequestOp {
    .init(request: .requestPut(.init(key: Array(key.utf8), value: Array(value.utf8))))
  }

  private static func delete(_ key: String, _ end: String = "") -> Pb.RequestOp {
    .init(request: .requestDeleteRange(.init(key: Array(key.utf8), rangeEnd: Array(end.utf8))))
  }

  @Test func aRejectionNamesTheLimitAndChangesNothing() throws {
    let harness = try StoreHarness()
    try harness.put("a/1", "12")
    try harness.set(Self.table(("a/", 20, 0), ("a/b/", 0, 1)))
    try harness.put("a/b/1", "")
    let hash = harness.store.stateHash
    #expect(throws: StoreError.limitExceeded) { try harness.put("a/b/2", "") }
    #expect(harness.report() == "prefix:a/b/ allows 1 key")
    #expect(throws: StoreError.limitExceeded) { try harness.put("a/b/1", "12345678901") }
    #expect(harness.report() == "prefix:a/ allows 20 bytes")
    #expect(harness.store.stateHash == hash)
    try harness.put("a/b/1", "1234567890")
    try harness.put("a0", "is not under the prefix")
    #expect(harness.used == [.init(bytes: 20, keys: 2), .init(bytes: 15, keys: 1)])
    #expect(harness.store.prefixUses().map(\.rejections) == [.init(bytes: 1), .init(keys: 1)])
  }

  @Test func writesThatDoNotGrowPassOverTheLimit() throws {
    let harness = try StoreHarness()
    for key in ["a1", "a2", "a3"] { try harness.put(key, "value") }
    try harness.set(Self.table(("a", 1, 1)))
    // The revisions and the version in the stored pair get longer on the way.
    for _ in 0..<200 { try harness.put("a1", "other") }
    _ = try harness.put(.init(key: Array("a2".utf8), ignoreValue: true))
    try harness.put("a1", "less")
    try harness.delete("a3")
    #expect(throws: StoreError.limitExceeded) { try harness.put("a1", "value") }
    #expect(harness.used == [.init(bytes: 13, keys: 2)])
  }

  @Test func aTxnIsJudgedByItsCombinedEffect() throws {
    let harness = try StoreHarness()
    for key in ["a1", "a2"] { try harness.put(key, "") }
    try harness.set(Self.table(("a", 0, 2)))
    let nested = Pb.RequestOp(request: .requestTxn(.init(success: [Self.put("a4")])))
    // Overlapping deletes free a key once.
    let deletes = [Self.delete("a1"), Self.delete("a0", "a2"), Self.delete("a1", "a2")]
    #expect(throws: StoreError.limitExceeded) {
      try harness.txn(.init(success: [Self.put("b"), Self.put("a3"), nested] + deletes))
    }
    #expect(try harness.range("b").count == 0)
    _ = try harness.txn(.init(success: [nested] + deletes, failure: [Self.put("a5")]))
    #expect(harness.used == [.init(bytes: 4, keys: 2)])
  }

  /// Compares with a store without limits, which is counted before and after each write.
  @Test(arguments: 0..<4 as Range<UInt64>)
  func agreesWithCounting(seed: UInt64) throws {
    var generator = RequestGenerator(random: SeededGenerator(seed: seed))
    var harness = try StoreHarness()
    var naive = NaiveStore()
    var table = LimitTable()
    var rejections = 0
    func count(_ store: NaiveStore) -> [PrefixAmount] {
      table.limits.map { limit in
        let pairs = store.pairs([0], [0], at: .max).filter { $0.key.starts(with: limit.name) }
        let bytes = pairs.reduce(0) { $0 + $1.key.count + $1.value.count }
        return PrefixAmount(bytes: bytes, keys: pairs.count)
      }
    }
    for step in 0..<600 {
      if step % 20 == 0 {
        let bytes = generator.random.below(3) * 150
        let keys = generator.random.below(4)
        let prefix = Array(generator.key().dropLast())
        _ = table.set(.init(name: prefix, bytes: Int64(bytes), keys: Int64(keys)))
        try harness.set(table)
      }
      if step % 150 == 149 {
        try harness.flush()
        harness = try StoreHarness(disk: harness.disk)
      }
      let put = Pb.TxnRequest(success: [.init(request: .requestPut(generator.put()))])
      let txn = step % 2 == 0 ? put : generator.txn()
      var next = naive
      guard (try? harness.check(txn)) != nil, (try? next.apply(txn)) != nil else { continue }
      let exceeds = zip(table.limits, zip(count(naive), count(next))).contains { limit, sums in
        (limit.bytes > 0 && sums.1.bytes > max(sums.0.bytes, Int(limit.bytes)))
          || (limit.keys > 0 && sums.1.keys > max(sums.0.keys, Int(limit.keys)))
      }
      do {
        _ = try harness.txn(txn)
        #expect(!exceeds, "step \(step)")
        naive = next
      } catch StoreError.limitExceeded {
        #expect(exceeds || Self.deletesItsOwnPut(txn), "step \(step)")
        rejections += 1
      }
      try #require(harness.used == count(naive), "step \(step)")
    }
    #expect(rejections > 0)
  }

  private static func deletesItsOwnPut(_ txn: Pb.TxnRequest) -> Bool {
    func operations(_ txn: Pb.TxnRequest) -> [Pb.RequestOp] {
      (txn.success + txn.failure).flatMap {
        if case .requestTxn(let nested) = $0.request { operations(nested) } else { [$0] }
      }
    }
    return operations(txn).contains { first in
      operations(txn).contains { second in
        guard case .requestPut(let put) = first.request,
          case .requestDeleteRange(let delete) = second.request
        else { return false }
        return NaiveStore.contains(delete.key, delete.rangeEnd, put.key)
      }
    }
  }

  @Test func aSnapshotBringsItsLimits() throws {
    let source = try StoreHarness()
    let target = try StoreHarness()
    try source.put("a1", "value")
    try source.set(Self.table(("a", 0, 1)))
    try target.set(Self.table(("b", 1, 0)))
    let version = target.store.limits.version
    target.disk.setContent(source.disk.content(at: "db"), at: "copy")
    let copy = MemoryStorage(disk: target.disk, path: "copy")
    try target.store.install(StoreContent(reading: copy, leases: nil), from: "copy") {}
    #expect(target.store.limits.table == source.store.limits.table)
    #expect(target.store.limits.version > version)
    #expect(throws: StoreError.limitExceeded) { try target.put("a2", "") }
    try target.put("b", "no longer limited")
  }

  @Test func theTableIsBoundedAndKeepsUnchangedValues() {
    var table = LimitTable()
    for number in 0..<LimitTable.countMax {
      _ = table.set(.init(name: Array("\(number)".utf8), keys: 1))
    }
    let user = Martletpb.Limit(subject: .user, name: Array("7".utf8), rate: 1)
    let refused = table.set(user)
    #expect(refused == nil)
    let changed = table.set(.init(name: user.name, bytes: 5, keys: LimitTable.unchanged))
    #expect(changed == .init(name: user.name, bytes: 5, keys: 1))
    _ = table.set(.init(name: user.name))
    let added = table.set(user)
    #expect(added == user)
    #expect(table.encoded().flatMap(LimitTable.init(decoding:)) == table)
    #expect(LimitTable(decoding: [0x0a, 5]) == nil)
  }

  @Test func invalidChangesHaveAProblem() {
    let invalid: [Martletpb.Limit] = [
      .init(name: [1], keys: -2), .init(name: [1], rate: 1), .init(subject: .user, rate: 1),
      .init(subject: .user, name: [1], bytes: 1), .init(subject: .user, name: [1], rate: .max),
      .init(subject: .init(rawValue: 3), name: [1]), .init(name: Array(repeating: 1, count: 513)),
    ]
    #expect(invalid.allSatisfy { $0.problem != nil })
    #expect(Martletpb.Limit(name: [0x61, 0x0a, 0x5c, 0xff]).label == #"prefix:a\x0a\x5c\xff"#)
  }
}

extension StoreHarness {
  fileprivate var used: [PrefixAmount] { store.prefixUses().map(\.used) }

  /// Sets the limits, and stores them as the replica does.
  fileprivate func set(_ table: LimitTable) throws {
    store.withApplyBatch { store.setLimits(table) }
    guard let job = store.seal(metadata: [(LimitTable.metadataKey, table.encoded())]) else {
      return
    }
    try job.run()
    store.finish(job)
  }

  fileprivate func report() -> String? { store.withApplyBatch { store.reportExceededLimit() } }
}
