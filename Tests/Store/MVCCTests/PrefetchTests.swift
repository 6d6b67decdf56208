import MartletMVCC
import MartletProto
import MartletStorage
import Testing

/// Long reads request the pages that they need, and no others.
struct PrefetchTests {
  @Test(arguments: [false, true])
  func aListRequestsItsPages(isSorted: Bool) throws {
    let cold = try ColdStore()
    var request = Pb.RangeRequest(key: ColdStore.key(0), rangeEnd: ColdStore.key(30))
    if isSorted { request.sortOrder = .descend }
    let values = try cold.harness.pieces(request, bytesMax: 50_000).kvs.map(\.value)
    #expect((isSorted ? values.reversed() : values) == (0..<30).map(ColdStore.value))
    let valueBytes = values.reduce(0) { $0 + $1.count }
    #expect((valueBytes..<2 * valueBytes).contains(cold.cachedBytes))
  }

  @Test func aHashRequestsThePagesInUse() throws {
    let cold = try ColdStore()
    _ = try cold.harness.hashKV()
    let used = cold.base.bytesInUse
    #expect(cold.base.bytesOnDisk > used * 3 / 2, "the file has free pages")
    #expect((used * 95 / 100...used).contains(cold.cachedBytes))
  }
}
