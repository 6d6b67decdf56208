import MartletMVCC
import MartletProto
import MartletReplica
import MartletStorage
import Testing

struct FlushSizeTests {
  @Test(arguments: [(100_000, 2), (20_000, 0)])
  func onlyLargeValuesAreFlushedEarly(valueBytes: Int, expectedFlushes: Int) throws {
    let member = try DirectMember()
    member.lead()
    let value = [UInt8](repeating: 1, count: valueBytes)
    let put: [UInt8] = Etcdserverpb.PutRequest(key: [1], value: value).encoded()
    var flushes: Int = 0
    for _ in 0..<2_500_000 / valueBytes {
      member.propose(.put, put, .none)
      for flush in member.run().compactMap(\.flush) {
        flushes += 1
        try flush.job.run()
        member.store.finish(flush.job)
        member.machine.flushed(to: flush.mark)
      }
    }
    #expect(flushes == expectedFlushes)
  }
}
