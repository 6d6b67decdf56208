import Glibc
import MartletBase
import MartletStorage
import Testing

/// The reads that a list announces.
struct ListTests {
  private let directory = TemporaryDirectory()
  private let revisions = (0..<60).map { ChangeRevision(main: 1 + $0 * 7 % 60, sub: 0) }

  private func record(_ revision: ChangeRevision) -> Record {
    let length = [30, 900, 3000, 9000, 20_000][Int(revision.main) % 5]
    let value = revision.main % 2 == 0 ? testValue : compressibleValue
    return Record(tombstone: false, bytes: value(revision, length))
  }

  private func filled(_ format: Format) throws -> TieredStorage {
    var options = format.options
    options.pageCache.readCached = { _, _, _ in EAGAIN }
    let store = TieredStorage(
      over: try LMDBStorage(path: directory.file("store"), options: options)
    )
    for revision in revisions.sorted() { store.append(revision, record(revision)) }
    try store.flush()
    return store
  }

  private func announce(to store: TieredStorage) -> StorageReader {
    let reader = store.makeReader()
    reader.begin()
    reader.prefetch(revisions)
    return reader
  }

  @Test(arguments: Format.allCases)
  func eachRecordIsFoundOnce(format: Format) throws {
    let reader = announce(to: try filled(format))
    defer { reader.end() }
    #expect(truncate(directory.file("store"), 2 * 4096) == 0)
    #expect(try revisions.map(reader.record) == revisions.map(record))
  }

  @Test func damageIsReported() throws {
    let store = try filled(.plain)
    let damaged = ChangeRevision(main: 6, sub: 0)
    var file = readFile(directory.file("store"))
    file[try #require(file.firstRange(of: record(damaged).bytes)).lowerBound + 100] ^= 1
    writeFile(directory.file("store"), file)
    let reader = announce(to: store)
    defer { reader.end() }
    #expect(throws: StorageError.self) { try reader.record(of: damaged) }
    #expect(store.base.damage.error != nil)
  }
}
