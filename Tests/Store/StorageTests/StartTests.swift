import Glibc
import MartletBase
import MartletStorage
import MartletTestSupport
import Synchronization
import Testing

/// How much of the file a start reads.
@Suite(.tags(.threads))
struct StartTests {
  private let directory = TemporaryDirectory()
  private let revisions = (2..<402).map { ChangeRevision(main: $0, sub: 0) }

  private var path: String { directory.file("store") }

  /// Writes values of two overflow pages each, and deletes every other one.
  init() throws {
    let base = try LMDBStorage(path: path, options: Format.plain.options)
    let store = TieredStorage(over: base)
    for revision in revisions {
      store.append(revision, Record(tombstone: false, bytes: testValue(revision, length: 8000)))
    }
    try store.flush()
    try base.commit(RevisionBatch(deletions: revisions.filter { $0.main % 2 == 1 }[...]))
    base.close()
  }

  @Test func theStructureCheckRequestsOnlyThePagesThatItReads() throws {
    final class Counter: Sendable { let bytes = Atomic(0) }
    let requested = Counter()
    var options = Format.plain.options
    options.pageCache.beginReading = { requested.bytes.add($1.count, ordering: .relaxed) }
    try LMDBStorage(path: path, options: options).close()
    let pages = requested.bytes.load(ordering: .relaxed) / 4096
    #expect((200..<220).contains(pages), "the leaves, and the first page of each value")
  }

  private var optionsOfAMember: LMDBStorage.Options {
    var options = Format.plain.options
    options.checksPagesDuringScan = true
    return options
  }

  /// Replaces the store by one with many leaves. Returns the offset of the leaf with the last revision but 100.
  private func writeLeaves() throws -> Int {
    unlink(path)
    let base = try LMDBStorage(path: path, options: Format.plain.options)
    let store = TieredStorage(over: base)
    for revision in revisions {
      store.append(revision, Record(tombstone: false, bytes: testValue(revision, length: 400)))
    }
    try store.flush()
    base.close()
    let mark = testValue(revisions[300], length: 400)
    return try #require(readFile(path).firstRange(of: mark)).lowerBound & ~4095
  }

  /// Gives a page a wrong number, which only the structure check notices.
  private func damagePage(at offset: Int) {
    let descriptor = open(path, O_WRONLY)
    defer { close(descriptor) }
    #expect(pwrite(descriptor, "damage", 6, offset) == 6)
  }

  /// The check must read the page late, but before LMDB does.
  @Test(arguments: [250, 400])
  func theStructureCheckStaysJustAheadOfTheScan(visitsMax: Int) throws {
    let offset = try writeLeaves()
    let base = try LMDBStorage(path: path, options: optionsOfAMember)
    var count = 0
    #expect(throws: StorageError.self) {
      try base.scanAll { _, _, _ in
        count += 1
        if count == 200 { damagePage(at: offset) }
        return count < visitsMax
      }
    }
    #expect((250...300).contains(count))
    #expect(base.damage.error != nil)
  }

  @Test func aCommitCompletesTheStructureCheck() throws {
    damagePage(at: try writeLeaves())
    let base = try LMDBStorage(path: path, options: optionsOfAMember)
    #expect(throws: StorageError.self) { try base.commit(RevisionBatch(metadata: [("a", [1])])) }
    #expect(base.damage.error != nil)
  }

  /// LMDB does not write free pages, so a sound file may end before its last page.
  @Test func aShortFileIsCheckedDuringTheScan() throws {
    let offset = try writeLeaves()
    let isShort = try (1...20).contains { (round: UInt8) in
      let base = try LMDBStorage(path: path, options: Format.plain.options)
      try base.commit(RevisionBatch(metadata: [("a", [round])]))
      base.close()
      let whole = readFile(path)
      writeFile(path, Array(whole.dropLast(4096)))
      if (try? LMDBStorage(path: path, options: Format.plain.options).close()) != nil {
        return true
      }
      writeFile(path, whole)
      return false
    }
    try #require(isShort, "the last page never became free")
    damagePage(at: offset)
    let base = try LMDBStorage(path: path, options: optionsOfAMember)
    #expect(throws: StorageError.self) { try base.contents() }
  }

  /// Opening would truncate it.
  @Test func aFileWithUncommittedPagesIsCheckedAtOnce() throws {
    damagePage(at: try writeLeaves())
    writeFile(path, readFile(path) + [UInt8](repeating: 0, count: 4096))
    #expect(throws: StorageError.self) { try LMDBStorage(path: path, options: optionsOfAMember) }
  }

  /// A second pass would find that the first record has been overwritten, as the next scan does.
  @Test func aScanVerifiesTheDigestInTheSamePass() throws {
    let base = try LMDBStorage(path: path, options: Format.plain.options)
    let file = readFile(path)
    let mark = testValue(revisions[0], length: 32)
    let offset = try #require(
      stride(from: 0, to: file.count, by: 4096).first { page in
        (16..<48).contains { file[(page + $0)...].starts(with: mark) }
      }
    )
    let descriptor = open(path, O_WRONLY)
    defer { close(descriptor) }
    try base.scanAll { revision, _, _ in
      if revision == revisions[100] { #expect(pwrite(descriptor, "damage", 6, offset + 16) == 6) }
      return true
    }
    #expect(throws: StorageError.self) { try base.contents() }
  }

  @Test(arguments: [0, 57, 199])
  func theDigestIsCompletedAfterAScanThatStops(count: Int) throws {
    let base = try LMDBStorage(path: path, options: Format.plain.options)
    try base.scanAll { revision, _, _ in revision < revisions[2 * count] }
    #expect(base.damage.error == nil)
  }
}
