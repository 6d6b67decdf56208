import Glibc
import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import MartletTestSupport
import Testing

/// A store that starts from its stored index equals one that reads all its records.
final class StoredIndexTests {
  private let directory: String
  private var path: String { directory + "/store" }

  init() throws {
    var template = Array("/tmp/martlet-index-XXXXXX".utf8CString)
    directory = String(cString: try #require(mkdtemp(&template)))
  }

  deinit {
    unlink(path)
    unlink(path + ".owner")
    rmdir(directory)
  }

  private func open(usingIndex: Bool) throws -> LMDBStorage {
    var options = LMDBStorage.Options()
    options.encoding = StoreEncoding(compresses: false)
    options.indexBlockBytes = 3000
    options.checksPagesDuringScan = true
    options.mayStartFromIndex = usingIndex
    return try LMDBStorage(path: path, options: options)
  }

  /// Enough keys for three levels of the tree, with history, leases, deletions and a compaction.
  private func fill() throws {
    let base = try open(usingIndex: false)
    defer { base.close() }
    let harness = try StoreHarness(base: base, leases: NaiveLeases())
    try base.extendIndex()
    var random = SeededGenerator(seed: 1)
    for step in 0..<12_000 {
      let key = "key\(Int.random(in: 0..<8000, using: &random))"
      if step % 7 == 0 {
        try harness.delete(key)
      } else {
        try harness.put(key, String(repeating: "v", count: step % 200), lease: [0, 5, 6][step % 3])
      }
      if step % 1000 == 999 { try harness.flush() }
      if step == 9000 {
        try harness.compact(6000)
        try harness.finishCompaction()
      }
    }
  }

  private struct State: Equatable {
    var pairs: [[Mvccpb.KeyValue]]
    var leases: [[UInt8]: Int64]
    var space: [Int]
    var hash: UInt32
  }

  private func start(usingIndex: Bool, readsRecords: Bool) throws -> State {
    let base = try open(usingIndex: usingIndex)
    let leases = NaiveLeases()
    defer { base.close() }
    let harness = try StoreHarness(base: base, leases: leases)
    #expect(base.hasSkippedRecords != readsRecords)
    let pairs = try [0, 6000, 9000].flatMap { revision in
      try [false, true].map {
        try harness.range(
          Pb.RangeRequest(key: [0], rangeEnd: [0], revision: revision, keysOnly: $0)
        ).kvs
      }
    }
    #expect(pairs[1].map(\.lease) == pairs[0].map(\.lease))
    let statistics = harness.store.statistics
    return State(
      pairs: pairs,
      leases: leases.keys,
      space: [statistics.liveSpace, statistics.historySpace],
      hash: try harness.hashKV().hash
    )
  }

  /// Keys that are prefixes of each other and contain zeros, with many changes each.
  @Test(arguments: [200, 30_000, .max])
  func theSizeOfBatchesMakesNoDifference(batchBytes: Int) throws {
    let original = try StoreHarness(leases: NaiveLeases())
    let leases = NaiveLeases()
    var random = SeededGenerator(seed: 2)
    for step in 0..<3000 {
      let length = Int.random(in: 0...20, using: &random)
      let key =
        [1] + (0..<length).map { _ in Int.random(in: 0..<9, using: &random) == 0 ? UInt8(255) : 0 }
      if step % 5 == 0 {
        _ = try original.delete(Pb.DeleteRangeRequest(key: key))
      } else {
        _ = try original.put(
          Pb.PutRequest(
            key: key,
            value: [UInt8](repeating: 1, count: step),
            lease: [0, 5, 6][step % 3]
          )
        )
      }
    }
    try original.flush()
    let base = MemoryStorage(disk: original.disk)
    let builder = try StoreContent.Builder(reading: base, leases: leases)
    builder.batchBytesMax = batchBytes
    try base.scanAll { (try? builder.add($0, isTombstone: $1, $2)) != nil }
    let rebuilt = try StoreHarness(base: base, leases: leases, content: builder.finish())
    for revision: Int64 in [0, 100, 1500] {
      let all = Pb.RangeRequest(key: [0], rangeEnd: [0], revision: revision)
      #expect(try rebuilt.range(all) == original.range(all))
    }
    let leased = try original.range(Pb.RangeRequest(key: [0], rangeEnd: [0])).kvs.filter {
      $0.lease != 0
    }
    #expect(leases.keys == Dictionary(uniqueKeysWithValues: leased.map { ($0.key, $0.lease) }))
    for bytes in [3_000_000, 4_000_000] {
      let expected = original.store.revision(keeping: bytes)
      #expect(expected != nil && rebuilt.store.revision(keeping: bytes) == expected)
    }
  }

  @Test(.optimizedBuild) func bothWaysGiveTheSameState() throws {
    try fill()
    let expected = try start(usingIndex: false, readsRecords: true)
    #expect(expected.pairs[0].count > 64 * 64 && !expected.leases.isEmpty)
    #expect(try start(usingIndex: true, readsRecords: false) == expected)

    // The entry of a late put: in its record, the value precedes the lease.
    var late = try #require(
      expected.pairs[1].filter { $0.lease != 0 }.max { $0.modRevision < $1.modRevision }
    )
    late.value = []
    let descriptor = Glibc.open(path, O_RDWR)
    defer { close(descriptor) }
    var file = [UInt8](repeating: 0, count: lseek(descriptor, 0, SEEK_END))
    #expect(pread(descriptor, &file, file.count, 0) == file.count)
    for place in file.ranges(of: late.encoded()) {
      #expect(pwrite(descriptor, "?", 1, place.lowerBound) == 1)
    }
    #expect(try start(usingIndex: true, readsRecords: true) == expected)
  }
}
