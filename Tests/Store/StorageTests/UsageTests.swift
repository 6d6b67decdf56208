import MartletBase
import MartletStorage
import Testing

/// The space that the data takes, by which the quota is checked. Data is counted once, wherever it
/// is at the moment.
@Suite struct UsageTests {
  /// Without compression, the sizes of the values are those in the file.
  private func open(_ path: String) throws -> LMDBStorage {
    var options = LMDBStorage.Options()
    options.encoding.compresses = false
    return try LMDBStorage(path: path, options: options)
  }

  @Test func nothingIsCountedTwiceOnItsWayToTheFile() throws {
    let directory = TemporaryDirectory()
    let base = try open(directory.file("store"))
    let store = TieredStorage(over: base)
    let empty = store.bytesInUse
    #expect(empty == base.bytesInUse)
    let value = Record(tombstone: false, bytes: [UInt8](repeating: 7, count: 10_000))
    let revisions = (2..<302).map { ChangeRevision(main: $0, sub: 0) }
    for revision in revisions { store.append(revision, value) }
    store.noteActiveBytes()
    let inMemory = store.bytesInUse
    #expect((3_000_000...3_300_000).contains(inMemory - empty))
    let job = try #require(store.seal(metadata: []))
    store.noteActiveBytes()
    #expect(store.bytesInUse == inMemory, "sealing moves it")
    try job.run()
    #expect(base.bytesInUse > 3_000_000)
    #expect(store.bytesInUse == inMemory, "committed, and not dropped from memory yet")
    store.finish(job)
    #expect(store.bytesInUse == base.bytesInUse)
    let full = store.bytesInUse

    store.delete(Array(revisions.dropLast(10)))
    let after = try #require(store.seal(metadata: []))
    try after.run()
    store.finish(after)
    #expect(store.bytesInUse >= full)
    while try store.commitDeletions(countMax: 100) == .more {}
    #expect(store.bytesInUse < full / 10, "deleted: it falls by itself")
    #expect(base.bytesOnDisk >= full, "and the file stays as large")
    try store.defragment()
    #expect(base.bytesOnDisk < full / 4)
    #expect(store.bytesInUse == base.bytesInUse)
  }

  @Test func aCancelledDefragmentationChangesNothing() throws {
    let directory = TemporaryDirectory()
    let base = try open(directory.file("store"))
    let store = TieredStorage(over: base)
    let value = Record(tombstone: false, bytes: [UInt8](repeating: 7, count: 10_000))
    for main in 2..<1000 { store.append(ChangeRevision(main: Int64(main), sub: 0), value) }
    let job = try #require(store.seal(metadata: []))
    try job.run()
    store.finish(job)
    var asked = 0
    do {
      try store.defragment(isCancelled: {
        asked += 1
        return asked > 2
      })
      Issue.record("it went on")
    } catch {
      #expect(error == .cancelled)
    }
    #expect(asked == 3, "it is asked between two batches")
    #expect(!directory.names.contains { $0.contains("defrag") })
    var count = 0
    try base.scanAll { _, _, _ in
      count += 1
      return true
    }
    #expect(count == 998)
  }
  /// Free pages give their disk space back while somebody reads an older state, and nothing that can be read is lost,
  /// before and after the file is opened again.
  @Test func freePagesTakeNoSpace() throws {
    let directory = TemporaryDirectory()
    let path = directory.file("store")
    let base = try open(path)
    let values = (0..<2000).map { number in
      Record(
        tombstone: false,
        bytes: [UInt8](repeating: UInt8(number % 251), count: 3000 + number)
      )
    }
    func revision(_ number: Int) -> ChangeRevision { ChangeRevision(main: Int64(number), sub: 0) }
    let store = TieredStorage(over: base)
    for (number, value) in values.enumerated() { store.append(revision(number), value) }
    let job = try #require(store.seal(metadata: []))
    try job.run()
    store.finish(job)
    func check(_ storage: LMDBStorage, from first: Int) throws {
      var next = first
      try storage.scanAll { revision, _, bytes in
        #expect(revision.main == next && Array(bytes) == values[next].bytes)
        next += 1
        return true
      }
      #expect(next == values.count)
    }
    let full = base.bytesAllocated
    let reader = store.makeReader()
    reader.begin()
    // The first look decides which state the reader has.
    #expect(try reader.record(of: revision(0)) == values[0])
    for start in stride(from: 0, to: 1800, by: 100) {
      try base.commit(RevisionBatch(deletions: (start..<start + 100).map(revision)[...]))
    }
    try base.releaseFreePages { false }
    #expect(base.bytesAllocated >= full, "the reader's state is kept")
    for number in [0, 700, 1999] {
      #expect(try reader.record(of: revision(number)) == values[number])
    }
    reader.end()
    try base.commit(RevisionBatch(metadata: [("a", [1])]))
    try base.releaseFreePages { false }
    #expect(base.bytesAllocated < full / 4)
    #expect(base.bytesOnDisk >= full)
    try check(base, from: 1800)
    // Holes are used again.
    for number in 5000..<5900 { store.append(revision(number), values[number - 5000]) }
    let more = try #require(store.seal(metadata: []))
    try more.run()
    store.finish(more)
    try base.commit(RevisionBatch(deletions: (5000..<5900).map(revision)[...]))
    try base.commit(RevisionBatch(metadata: [("a", [2])]))
    try base.releaseFreePages { false }
    base.close()
    try check(try LMDBStorage(path: path), from: 1800)
  }
}
