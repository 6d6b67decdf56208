import Glibc
import MartletBase
import MartletStorage
import MartletTestSupport
import Testing

/// The deletion lists.
struct DeletionTests {
  private let directory = TemporaryDirectory()

  private var path: String { directory.file("store") }

  private func open(_ format: Format = .plain, blockBytes: Int = 2000) throws -> LMDBStorage {
    var options = format.options
    options.encoding.compresses = false
    options.indexedBytesMin = 1
    options.indexBlockBytes = blockBytes
    options.checksPagesDuringScan = true
    options.mayStartFromIndex = true
    return try LMDBStorage(path: path, options: options)
  }

  private func revisions(_ mains: some Sequence<Int64>) -> [ChangeRevision] {
    mains.map { ChangeRevision(main: $0, sub: $0 % 3) }
  }

  private func pair(_ revision: ChangeRevision, valueBytes: Int = 400) -> Record {
    var pair = ByteWriter()
    Array("key \(revision.main).".utf8).withUnsafeBytes { pair.append(field: 1, content: $0) }
    [UInt8](repeating: 7, count: valueBytes).withUnsafeBytes { pair.append(field: 5, content: $0) }
    return Record(tombstone: false, bytes: [UInt8](pair.bytes))
  }

  private func filled(
    count: Int64 = 2000,
    valueBytes: Int = 400,
    blockBytes: Int = 2000
  ) throws -> LMDBStorage {
    let base = try open(blockBytes: blockBytes)
    let store = TieredStorage(over: base)
    for revision in revisions(1...count) {
      store.append(revision, pair(revision, valueBytes: valueBytes))
    }
    try store.flush()
    return base
  }

  private func delete(
    _ revisions: [ChangeRevision],
    from base: LMDBStorage,
    quotaBytes: Int? = nil
  ) throws {
    let store = TieredStorage(over: base)
    store.delete(revisions)
    try store.flush()
    while try store.commitDeletions(quotaBytes: quotaBytes) == .more {}
  }

  private func indexed(in base: LMDBStorage) throws -> [ChangeRevision] {
    var found: [ChangeRevision] = []
    try base.scanIndex { found += $0.map(\.revision) }
    return found
  }

  /// The revisions whose records are in the tree, hidden or not.
  private func present(
    _ revisions: [ChangeRevision],
    in base: LMDBStorage
  ) throws -> [ChangeRevision] {
    let reader = base.makeReader()
    try reader.begin()
    defer { reader.end() }
    return try revisions.filter { try reader.value(of: $0) != nil }
  }

  @Test(.optimizedBuild, arguments: Format.allCases, [100, 400, 2000])
  func readersFollowRandomDeletions(format: Format, blockBytes: Int) throws {
    var random = SeededGenerator(seed: UInt64(blockBytes) + (format == .plain ? 0 : 1))
    var base = try open(format, blockBytes: blockBytes)
    var model: [ChangeRevision: Record] = [:]
    var next: Int64 = 1
    var hiddenMax = 0
    for step in 0..<100 {
      let share: Double = [0.02, 0.15, 0.3, 0.9][Int.random(in: 0..<4, using: &random)]
      let first = Int64.random(in: 1...next, using: &random)
      // Some of these are deleted already.
      let chosen = revisions(first..<min(next, first + 600)).filter { _ in
        Double.random(in: 0..<1, using: &random) < share
      }
      var written: [ChangeRevision] = []
      switch step == 0 ? 0 : Int.random(in: 0..<24, using: &random) {
      case 0..<4:
        written = revisions(next..<next + 150)
        next += 150
      case 4: written = chosen.suffix(5)
      case 5: try base.defragment()
      case 6: while try base.packSparseRecords(quotaBytes: 0) {}
      case 7, 8:
        base.close()
        base = try open(format, blockBytes: blockBytes)
      case 9, 10: _ = try base.packSparseRecords(quotaBytes: nil)
      default:
        try base.commit(RevisionBatch(deletions: (chosen + chosen.prefix(2))[...]))
        for revision in chosen { model[revision] = nil }
      }
      let store = TieredStorage(over: base)
      for revision in written {
        let record = pair(
          revision,
          valueBytes: [1, 100, 600, 600, 2500, 5000][Int.random(in: 0..<6, using: &random)]
        )
        model[revision] = record
        store.append(revision, record)
      }
      try store.flush()
      hiddenMax = max(hiddenMax, base.hiddenCount)
      let isEqual = try base.contents() == model && indexed(in: base) == model.keys.sorted()
      try #require(isEqual, "step \(step)")
      let stored = try base.makeReader().hasChanges(in: chosen.map { $0.main...$0.main })
      try #require(stored == chosen.map { model[$0] != nil })
    }
    _ = try base.scrub { _ in true }
    #expect(hiddenMax > 50 && !base.hasDamagedIndex)
    #expect(try present(revisions(1..<next), in: base).count <= model.count + base.hiddenCount)
    #expect(try indexed(in: base) == model.keys.sorted())
  }

  @Test func scatteredDeletionsRewriteNoRecords() throws {
    let base = try filled()
    let before = base.bytesOnDisk
    let deleted = revisions(stride(from: 5, to: 1800, by: 10))
    try delete(deleted, from: base)
    #expect(base.bytesOnDisk - before <= 16 * 4096)
    #expect(try base.hiddenCount == deleted.count && present(deleted, in: base) == deleted)
    try base.defragment()
    #expect(base.hiddenCount == 0 && !file(path, contains: Array("key 15.".utf8)))
  }

  @Test func valuesWithPagesOfTheirOwnAreErasedAtOnce() throws {
    let base = try filled(count: 300, valueBytes: 20_000)
    let before = base.bytesOccupied
    try delete(revisions([10, 50, 90]), from: base)
    #expect(before - base.bytesOccupied >= 3 * 4 * 4096)
  }

  @Test func aRunOfLeavesIsErasedAtOnce() throws {
    let base = try filled(blockBytes: 20_000)
    let before = base.bytesOccupied
    try delete(revisions(100..<400), from: base)
    #expect(before - base.bytesOccupied >= 100_000 && base.hiddenCount == 300)
  }

  @Test(.optimizedBuild, arguments: [100...400, 1000...3000, 2000...10_000], [false, true])
  func scatteredUpdatesWasteLittle(lengths: ClosedRange<Int>, isNearQuota: Bool) throws {
    let base = try open(blockBytes: 8000)
    var random = SeededGenerator(seed: 1)
    var live: [ChangeRevision] = []
    var next: Int64 = 1
    for count: Int64 in [6000] + repeatElement(600, count: 12) {
      live.shuffle(using: &random)
      let quota = isNearQuota ? base.bytesInUse * 10 / 7 : nil
      let store = TieredStorage(over: base)
      let deleted = Array(live.prefix(600))
      for revision in revisions(next..<next + count) {
        store.append(revision, pair(revision, valueBytes: .random(in: lengths, using: &random)))
        live.append(revision)
      }
      next += count
      try store.flush()
      live.removeFirst(deleted.count)
      try delete(deleted, from: base, quotaBytes: quota)
      #expect(100 * base.bytesOccupied / base.bytesInUse <= (isNearQuota ? 116 : 134))
    }
    let estimate = base.bytesInUse
    try base.defragment()
    #expect((93...107).contains(100 * estimate / base.bytesOccupied))
  }

  @Test func theSizeInUseIncludesMetadataAlsoAfterARestart() throws {
    let base = try filled()
    try delete(revisions(stride(from: 5, to: 1800, by: 10)), from: base)
    let before = base.bytesInUse
    let value = [UInt8](repeating: 1, count: 100_000)
    try base.commit(RevisionBatch(metadata: [("a", value), ("b", value)]))
    try base.commit(RevisionBatch(metadata: [("a", value), ("b", nil)]))
    #expect((100_000...110_000).contains(base.bytesInUse - before))
    base.close()
    #expect(abs(try open().bytesInUse - base.bytesInUse) < 1000)
  }

  @Test func packingWaitsForTheEndOfAnExport() throws {
    let base = try filled()
    let export = try LMDBExport(of: base)
    let before = base.bytesOnDisk
    for first: Int64 in 1...2 {
      try delete(revisions(stride(from: first, to: 1800, by: 5)), from: base, quotaBytes: 0)
    }
    #expect(base.bytesOnDisk < before + before / 8 && base.hiddenCount == 720)
    export.end()
    try delete([], from: base, quotaBytes: 0)
    #expect(base.bytesOccupied < before * 8 / 10)
  }

  @Test func theSparsestBlocksArePackedWhileTooMuchIsWasted() {
    let shares = Dictionary(uniqueKeysWithValues: zip(revisions(1...4), [0.3, 0.4, 0.1, 0.8]))
    func packed(occupied: Int, quota: Int? = nil) -> [Int64] {
      DeletionPolicy.blocksToPack(
        shares,
        bytesInUse: 900,
        bytesOccupied: occupied,
        quotaBytes: quota,
        memory: .unlimited
      ).map(\.main)
    }
    #expect(packed(occupied: 1200) == [4] && packed(occupied: 1201) == [2, 4])
    #expect(
      packed(occupied: 1100, quota: 1500) == [4] && packed(occupied: 1101, quota: 1500) == [2, 4]
    )
    #expect(packed(occupied: 1012, quota: 0) == [4] && packed(occupied: 1013, quota: 0) == [2, 4])
  }

  @Test func aDamagedListIsDamageToTheStore() throws {
    let base = try filled()
    try delete(revisions([30, 60, 90]), from: base)
    base.close()
    var file = readFile(path)
    file[try #require(file.firstRange(of: [30, 0, 30, 0, 30, 0])).lowerBound] = 33
    writeFile(path, file)
    #expect(throws: StorageError.corrupt(path: path, reason: "metadata is missing or outdated")) {
      try open()
    }
  }

  @Test func deletionsOutliveADamagedIndex() throws {
    var base = try filled()
    try delete(revisions([30, 60, 500]), from: base)
    base.close()
    var file = readFile(path)
    // Only in the index is a key followed by the distance to the next revision.
    for range in file.ranges(of: Array("key 31.".utf8) + [1]) { file[range.lowerBound] ^= 1 }
    writeFile(path, file)
    base = try open()
    #expect(throws: StorageError.self) { try indexed(in: base) }
    try delete(revisions([60, 61]), from: base)
    let expected = revisions((1...2000).filter { ![30, 60, 61, 500].contains($0) })
    #expect(try base.contents().keys.sorted() == expected)
    try base.defragment()
    #expect(try indexed(in: base) == expected && base.damage.error == nil)
  }
}
