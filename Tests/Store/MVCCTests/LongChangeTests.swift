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
    #expect(responses.count == 4)
    #expect(responses.allSatisfy { $0?.kvs.count == 1 && $0?.header?.revision == revision })
    #expect(try Self.get("k10000", from: store, reader).kvs.isEmpty)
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
