import MartletBase
import MartletMVCC
import MartletProto
import MartletSimulatedDisks
import MartletStorage
import Synchronization
import Testing

/// The store keeps the time and author of a revision for as long as it keeps the revision.
struct OriginTests {
  private static let start: Int64 = 1_800_000_000_000

  private static func time(_ offset: Int64) -> Timestamp { Timestamp(milliseconds: start + offset) }

  private static func origin(_ offset: Int64, _ author: String = "") -> RevisionOrigin {
    RevisionOrigin(time: time(offset), author: Array(author.utf8))
  }

  private func open(_ disk: MemoryDisk = MemoryDisk(), recordBytes: Int = 40) throws -> StoreHarness
  {
    let harness = try StoreHarness(disk: disk)
    harness.store.originRecordBytes = recordBytes
    return harness
  }

  @Test func aTimeSelectsTheRevisionThatWasTheNewest() throws {
    let harness = try open()
    try harness.put("before", "the first time")
    #expect(try harness.find(Self.time(0)) == [0, 0])
    try harness.write("a", Self.origin(10))
    try harness.write("b", Self.origin(10))
    try harness.write("a", Self.origin(20))
    for (offset, revision) in [(9, 0), (10, 4), (19, 4), (20, 5), (1 << 40, 5)] as [(Int64, Int64)]
    {
      #expect(try harness.find(Self.time(offset)) == [revision, Self.start + 10])
    }
    #expect(try harness.origin(2) == nil && harness.origin(6) == nil && harness.origin(-1) == nil)
    try harness.compact(5)
    #expect(try harness.find(Self.time(19)) == [0, Self.start + 20])
    #expect(try harness.find(Self.time(20)) == [5, Self.start + 20])
  }

  @Test func aRevisionTakesAFewBytesAndAFlushWritesOnlyNewRecords() throws {
    let harness = try StoreHarness()
    for number in 0..<10_000 as Range<Int64> {
      try harness.write("k", Self.origin(number * 100, "user-\(number % 7)"))
    }
    try harness.flush()
    let sizes = try harness.recordSizes()
    #expect(sizes.reduce(0, +) < 32_000 && sizes.count > 2 && sizes.allSatisfy { $0 < 4000 })
    try harness.write("k", Self.origin(2_000_000))
    let job = try #require(harness.store.seal(metadata: []))
    #expect(job.metadata.count { $0.key.hasPrefix(RevisionOrigin.keyPrefix) } == 1)
  }

  @Test func aLongNameIsCutBetweenCharacters() throws {
    let harness = try open()
    let longest = String(repeating: "x", count: 256)
    try harness.write("a", Self.origin(1, longest))
    try harness.write("a", Self.origin(1, String(repeating: "é", count: 500_000)))
    #expect(try harness.origin(2) == Self.origin(1, longest))
    #expect(try harness.origin(3) == Self.origin(1, String(repeating: "é", count: 126) + "…"))
  }

  @Test(arguments: [false, true])
  func compactionKeepsOnlyTheOriginsOfLiveKeys(restarts: Bool) throws {
    var harness = try open()
    for number in 2...2001 as ClosedRange<Int64> {
      try harness.write(number % 500 == 2 ? "live-\(number)" : "hot", Self.origin(number, "u"))
    }
    try harness.compact(2001)
    try harness.flush()
    if restarts {
      // The process ends after the deletions, before any record is pruned.
      while harness.storage.base.bytesInUse > 1000 {
        _ = try harness.store.compactionStep(limit: 1000)
        if harness.store.wantsFlush { try harness.flush() }
      }
      #expect(try harness.recordSizes().count > 20)
      harness = try open(harness.disk)
    }
    try harness.finishCompaction()
    #expect(try harness.recordSizes().count <= 3)
    for reading in [harness, try open(harness.disk)] {
      for number in [2, 502, 1002, 1502, 2001] as [Int64] {
        #expect(try reading.origin(number) == Self.origin(number, "u"))
      }
      #expect(try reading.origin(700) == nil)
      #expect(try reading.find(Self.time(1600)) == [0, Self.start + 2001])
    }
  }

  @Test func aRangeCompactionRemovesTheOriginsOfItsHistory() throws {
    let harness = try open()
    for number in 2...2001 as ClosedRange<Int64> {
      try harness.write(number % 500 == 2 ? "v3" : "v2/key", Self.origin(number))
    }
    harness.store.withApplyBatch {
      harness.store.compactRange(key: Array("v2/".utf8), end: Array("v20".utf8), at: Revision(2001))
    }
    try harness.finishCompaction()
    #expect(try harness.recordSizes().count <= 3)
    for offset in [2, 501, 502, 700, 1999] as [Int64] {
      let found = try harness.range("v3", revision: harness.find(Self.time(offset))[0])
      #expect(found.kvs.map(\.modRevision) == [(offset - 2) / 500 * 500 + 2])
    }
  }

  @Test func aRangeCompactionDoesNotAdvanceTheEarliestTime() throws {
    let harness = try open()
    try harness.put("other", "from before the first time")
    for number in 3...200 as ClosedRange<Int64> {
      try harness.write("team/key", Self.origin(number))
    }
    harness.store.withApplyBatch {
      harness.store.compactRange(
        key: Array("team/".utf8),
        end: Array("team0".utf8),
        at: Revision(200)
      )
    }
    try harness.finishCompaction()
    let found = try harness.find(Self.time(50))
    try #require(found[1] == Self.start + 3)
    #expect(try harness.range("other", revision: found[0]).kvs.count == 1)
  }

  @Test func aTimeWithinACompactedRangeDoesNotSelectALaterState() throws {
    let harness = try open()
    for number in 2...100 as ClosedRange<Int64> {
      try harness.write("team/key", Self.origin(number))
    }
    try harness.delete("team/key")
    harness.note(Self.origin(101))
    for number in 102...200 as ClosedRange<Int64> {
      try harness.write("other", Self.origin(number))
    }
    harness.store.withApplyBatch {
      harness.store.compactRange(
        key: Array("team/".utf8),
        end: Array("team0".utf8),
        at: Revision(101)
      )
    }
    try harness.finishCompaction()
    #expect((2..<101).contains(try harness.find(Self.time(50))[0]))
    #expect(try harness.find(Self.time(101))[0] == 101)
  }

  @Test func aRaisedRevisionHasTheTimeOfTheLastChange() throws {
    let original = try open()
    for number in 2...200 as ClosedRange<Int64> {
      try original.write(number == 2 ? "live" : "gone", Self.origin(number))
    }
    try original.delete("gone")
    original.note(Self.origin(201))
    try original.flush()
    var state = try #require(
      StoredState(decoding: original.storage.metadata(StoredState.key) ?? [])
    )
    let isRaised = state.advance(by: 1_000_000_000, compacts: true)
    try #require(isRaised)
    try original.storage.base.commit(RevisionBatch(metadata: [(StoredState.key, state.encoded())]))
    let restored = try open(original.disk)
    #expect(try restored.find(Self.time(300)) == [state.current, Self.start + 201])
    for number in 1000..<1100 as Range<Int64> { try restored.write("new", Self.origin(number)) }
    try restored.finishCompaction()
    #expect(try restored.find(Self.time(200)) == [0, Self.start + 201])
    #expect(try restored.find(Self.time(300))[0] == state.current)
    #expect(try restored.find(Self.time(1000))[0] == state.current + 1)
    #expect(try restored.origin(2) == Self.origin(2) && restored.origin(state.current) == nil)
  }

  @Test func aMalformedRecordIsDamage() throws {
    let name = RevisionOrigin.keyPrefix + "0000000000000001"
    let huge: [UInt8] = Array(repeating: 0xff, count: 8) + [0x7f]
    let records: [[UInt8]] = [
      [], [0x80], [1], [2, 3], [2, 2, 5, 65], [4, 9], [1, 1], [4] + huge,
    ]
    for record in records {
      let disk = MemoryDisk()
      try MemoryStorage(disk: disk).commit(RevisionBatch(metadata: [(name, record)]))
      #expect(throws: StorageError.self, "\(record)") { try StoreHarness(disk: disk) }
    }
  }

  /// Random writes, flushes, compactions and restarts, while another thread reads the origin of a live key.
  @Test func originsMatchAModel() async throws {
    var random = SeededGenerator(seed: 31)
    let disk = MemoryDisk()
    var model: [(key: String, origin: RevisionOrigin)] = []
    var clock: Int64 = 0
    for _ in 0..<5 {
      let harness = try open(disk)
      for _ in 0..<400 {
        clock += Int64(random.pick([0, 0, 1, 300, 1 << 30]))
        var origin = Self.origin(clock, random.pick(["", "", "alice", "bob"]))
        origin.isExpiry = origin.author.isEmpty && random.oneIn(5)
        let key = model.isEmpty ? "first" : "k\(random.below(random.oneIn(10) ? 200 : 5))"
        try harness.write(key, origin)
        model.append((key, origin))
        if random.oneIn(30) { try harness.flush() }
        if random.oneIn(60) { _ = try? harness.compact(Int64(model.count - random.below(100))) }
        if random.oneIn(3) { _ = try harness.store.compactionStep(limit: 50) }
      }
      let store = harness.store
      let first = model[0].origin
      let isDone = Flag()
      let reader = Task.detached {
        var isStable = true
        repeat {
          isStable = isStable && (try? store.origins(of: [Revision(2)])) == [Revision(2): first]
          await Task.yield()
        } while !isDone.value.load(ordering: .acquiring)
        return isStable
      }
      let finished = Result { try harness.finishCompaction() }
      isDone.value.store(true, ordering: .releasing)
      let wasStable = await reader.value
      try finished.get()
      #expect(wasStable)
      for (place, change) in model.enumerated() where harness.has(change.key, Int64(place + 2)) {
        #expect(try harness.origin(Int64(place + 2)) == change.origin)
      }
      try harness.flush()
    }
  }

  private final class Flag: Sendable {
    let value = Atomic<Bool>(false)
  }
}

extension StoreHarness {
  /// Gives the newest revision an origin.
  fileprivate func note(_ origin: RevisionOrigin) {
    store.withApplyBatch {
      origin.author.withUnsafeBytes {
        let previous = Revision(store.appliedRevision.rawValue - 1)
        store.noteOrigin(after: previous, time: origin.time, author: $0, isExpiry: origin.isExpiry)
      }
    }
  }

  fileprivate func write(_ key: String, _ origin: RevisionOrigin) throws {
    try put(key, "value")
    note(origin)
  }

  fileprivate func has(_ key: String, _ revision: Int64) -> Bool {
    Array(key.utf8).withUnsafeBytes { store.hasChange(of: $0, at: Revision(revision)) }
  }

  fileprivate func origin(_ revision: Int64) throws -> RevisionOrigin? {
    try store.origins(of: [Revision(revision)])[Revision(revision)]
  }

  /// The revision at a time or 0, and the earliest time.
  fileprivate func find(_ time: Timestamp) throws -> [Int64] {
    let found = try store.revision(at: time)
    return [found.revision?.rawValue ?? 0, found.earliest.milliseconds]
  }

  fileprivate func recordSizes() throws -> [Int] {
    var sizes: [Int] = []
    try storage.forEachMetadata(prefix: RevisionOrigin.keyPrefix) { sizes.append($1.count) }
    return sizes
  }
}
