import MartletBase
import MartletMVCC
import MartletProto
import Testing

struct LongChangeTests {
  @Test("gets during a long delete are served, and see none of it")
  func getsDuringADelete() throws {
    let harness = try StoreHarness()
    let count = 2 * Store.stepsPerPause
    for number in 0..<count { _ = try harness.put("k\(10_000 + number)", "v") }
    let (store, reader) = (harness.store, harness.store.makeReader())
    let revision = store.currentRevision.rawValue
    // Without the pause, a get on the writer's thread would trap.
    var responses: [Pb.RangeResponse?] = []
    store.whilePaused = { [unowned store] in
      responses.append(try? Self.get("k10000", from: store, reader))
    }
    #expect(try harness.delete("k", "l").deleted == Int64(count))
    #expect(responses.count == 2)
    #expect(responses.allSatisfy { $0?.kvs.count == 1 && $0?.header?.revision == revision })
    #expect(try Self.get("k10000", from: store, reader).kvs.isEmpty)
  }

  @Test(arguments: [255, 256, 257, 512, 700])
  func aDeleteEndsAtTheEndOfItsRange(count: Int) throws {
    let harness = try StoreHarness()
    let keys = (0..<count).map { "k\(1000 + $0)" }
    for key in keys + ["j", "k1100x", "l"] { _ = try harness.put(key, "v") }
    _ = try harness.delete("k1100x")
    var request = Pb.DeleteRangeRequest(key: Array("k".utf8), rangeEnd: Array("l".utf8))
    request.prevKV = true
    let response = try harness.delete(request)
    #expect(response.deleted == Int64(count))
    #expect(response.prevKVs.map(\.key) == keys.map { Array($0.utf8) })
    #expect(try harness.range("a", "z").count == 2)
  }

  private static func get(
    _ key: String,
    from store: Store,
    _ reader: StoreReader
  ) throws -> Pb.RangeResponse {
    let arena = Arena()
    defer { withExtendedLifetime(arena) {} }
    var reply = ByteWriter()
    try Pb.RangeRequest(key: Array(key.utf8)).encoded().withUnsafeBytes {
      let request = try Pb.RangeRequest.View(decoding: $0, in: arena)
      _ = try store.range(request, header: StoreHarness.header, reader: reader, into: &reply)
    }
    return try Pb.RangeResponse(decoding: [UInt8](reply.bytes))
  }
}
