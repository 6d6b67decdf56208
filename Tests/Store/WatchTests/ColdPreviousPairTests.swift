import Glibc
import MartletMVCC
import MartletProto
import MartletStorage
import MartletWatch
import Testing

struct ColdPreviousPairTests {
  /// No page is ever cached, so the watches advance only through scans that load their previous pairs.
  @Test(arguments: [1, 3])
  func aScanLoadsPairsThatAreNotInMemory(watchCount: Int) throws {
    var template = Array("/tmp/martlet-watch-XXXXXX".utf8CString)
    let directory = String(cString: try #require(mkdtemp(&template)))
    defer {
      for name in ["store", "store.owner"] { unlink("\(directory)/\(name)") }
      rmdir(directory)
    }
    var options = LMDBStorage.Options()
    options.pageCache.readCached = { _, _, _ in EAGAIN }
    let harness = try WatchHarness(base: LMDBStorage(path: directory + "/store", options: options))
    for number in 0..<20 { try harness.put("k\(number)", "old") }
    harness.cleanUp()
    let streams = (0..<watchCount).map { _ in harness.open() }
    for stream in streams {
      let (key, end) = (Array("k".utf8), Array("l".utf8))
      harness.create(Pb.WatchCreateRequest(key: key, rangeEnd: end, prevKV: true), on: stream)
      _ = harness.take(stream)
    }
    for number in 0..<20 {
      try harness.put("k\(number)", "new")
      harness.hub.deliver(try #require(harness.store.takeEvents()))
      #expect(harness.output.arrived.isEmpty)
      let scan = try #require(harness.hub.nextWork())
      #expect(scan.loadsPreviousPairs && !harness.hub.hasFailedRead)
      harness.hub.finish(harness.run(scan))
      for stream in streams {
        #expect(harness.texts(stream) == ["0: \(harness.current) k\(number)=new was old"])
      }
      #expect(harness.hub.counts.slowWatches == 0)
    }
  }
}
