import MartletBase
import MartletMVCC
import MartletProto
import Testing

/// The pairs that a write reads are known and loaded before it is applied.
struct ColdWriteTests {
  private let cold: ColdStore
  private let arena = Arena()

  init() throws { cold = try ColdStore() }

  private func request(_ txn: Pb.TxnRequest) throws -> WriteRequest {
    .txn(try txn.encoded().withUnsafeBytes { try Pb.TxnRequest.View(decoding: $0, in: arena) })
  }

  private func readsFromDisk(_ request: WriteRequest) -> Bool {
    let store = cold.harness.store
    return store.withApplyBatch { store.readsFromDisk(request, pairBytesMax: .max) }
  }

  private static func put(_ number: Int, prevKV: Bool) -> Pb.RequestOp {
    Pb.RequestOp(request: .requestPut(Pb.PutRequest(key: ColdStore.key(number), prevKV: prevKV)))
  }

  private static func get(_ number: Int) -> Pb.RequestOp {
    Pb.RequestOp(request: .requestRange(Pb.RangeRequest(key: ColdStore.key(number))))
  }

  @Test func pendingWritesAreLoadedTogether() throws {
    let compare = Pb.Compare(target: .value, key: ColdStore.key(1))
    let range = Pb.DeleteRangeRequest(
      key: ColdStore.key(200),
      rangeEnd: ColdStore.key(210),
      prevKV: true
    )
    let requests = try [
      Pb.TxnRequest(compare: [compare]),
      Pb.TxnRequest(success: [Self.put(100, prevKV: true)]),
      Pb.TxnRequest(compare: [compare], failure: [Self.get(151)]),
      Pb.TxnRequest(success: [Pb.RequestOp(request: .requestDeleteRange(range))]),
    ].map(request)
    #expect(requests.allSatisfy(readsFromDisk))
    var pending = requests.makeIterator()
    cold.harness.store.loadPairs { pending.next().map { ($0, .max) } }
    #expect(!requests.contains(where: readsFromDisk))
    #expect(readsFromDisk(try request(Pb.TxnRequest(success: [Self.get(250)]))))
  }

  /// Each contender for a lock asks for the holder in the txn that creates its key.
  @Test func onlyTheFirstPairOfAQueueIsLoaded() throws {
    var first = Pb.RangeRequest(key: [0], rangeEnd: [0], limit: 1)
    first.sortTarget = .create
    first.sortOrder = .ascend
    let txn = try request(Pb.TxnRequest(success: [Pb.RequestOp(request: .requestRange(first))]))
    #expect(readsFromDisk(txn))
    var pending = [txn].makeIterator()
    cold.harness.store.loadPairs { pending.next().map { ($0, .max) } }
    #expect(!readsFromDisk(txn))
    #expect(readsFromDisk(try request(Pb.TxnRequest(success: [Self.get(250)]))))
  }

  /// Kubernetes' updates read the key only after a conflict.
  @Test(arguments: [false, true])
  func onlyTheBranchThatIsTakenCounts(hasConflict: Bool) throws {
    var compare = Pb.Compare(target: .version, key: ColdStore.key(1))
    compare.targetUnion = .version(hasConflict ? 2 : 3)
    let txn = Pb.TxnRequest(
      compare: [compare],
      success: [Self.put(1, prevKV: false)],
      failure: [Self.get(1)]
    )
    #expect(readsFromDisk(try request(txn)) == hasConflict)
  }
}
