import Glibc
import MartletBase
import MartletCrypto
import MartletStorage
import Testing

/// Compression and encryption.
@Suite struct FormatTests {
  private let directory = TemporaryDirectory()
  private var path: String { directory.file("db") }

  /// Writes `count` revisions from `first` on, and returns them.
  @discardableResult
  private func fill(
    _ base: LMDBStorage,
    count: Int,
    from first: Int64 = 2,
    _ value: (ChangeRevision) -> [UInt8]
  ) throws -> [ChangeRevision: Record] {
    let store = TieredStorage(over: base)
    var records: [ChangeRevision: Record] = [:]
    for main in first..<first + Int64(count) {
      let revision = ChangeRevision(main: main, sub: 0)
      let record = Record(tombstone: false, bytes: value(revision))
      records[revision] = record
      store.append(revision, record)
    }
    try store.flush()
    return records
  }

  private func contains(_ marker: [UInt8]) -> Bool {
    readFile(path).firstRange(of: marker) != nil
  }

  @Test(arguments: Format.allCases)
  func dictionariesShrinkSimilarValues(format: Format) throws {
    var base = try LMDBStorage(path: path, options: format.options)
    var records = try fill(base, count: 600) { compressibleValue($0, length: 2000) }
    let before = base.bytesOccupied
    base.close()
    base = try LMDBStorage(path: path, options: format.options)
    records.merge(try fill(base, count: 400, from: 1000) { compressibleValue($0, length: 2000) }) {
      $1
    }
    // Without a dictionary these values shrink to 0.6.
    #expect(base.bytesOccupied - before < 400 * 2000 / 5)
    #expect(base.compressionRatio < 0.6)
    #expect(try base.contents() == records)
  }

  @Test func compressionCanBeTurnedOff() throws {
    var options = Format.plain.options
    let compressing = try LMDBStorage(path: path, options: options)
    let records = try fill(compressing, count: 100) { _ in [UInt8](repeating: 7, count: 10_000) }
    #expect(compressing.bytesOccupied < 100_000)
    compressing.close()
    options.encoding.compresses = false
    let base = try LMDBStorage(path: path, options: options)
    try base.defragment()
    #expect(base.bytesOccupied > 1_000_000)
    #expect(try base.contents() == records)
  }

  @Test(arguments: Format.allCases, [true, false])
  func onlyCommitsTradeSpaceForSpeed(format: Format, prefersSpeed: Bool) throws {
    var options = format.options
    options.prefersSpeed = prefersSpeed
    let base = try LMDBStorage(path: path, options: options)
    // The small values come first, so that the store has a dictionary. The fast level finds only the repetition in the large ones.
    let records = try fill(base, count: 620) { revision in
      guard revision.main > 600 else { return compressibleValue(revision, length: 2000) }
      let digits = testValue(revision, length: 100_000).map { UInt8(ascii: "0") + $0 % 10 }
      return digits + digits
    }
    let written = base.compressionRatio
    #expect(written < 0.6)
    #expect(try base.contents() == records)
    try base.defragment()
    #expect((base.compressionRatio < written * 0.8) == prefersSpeed)
    #expect(try base.contents() == records)
  }

  @Test(arguments: [2050, 3000, 4100, 6000, 8200, 10_000])
  func incompressibleValuesWasteLittle(length: Int) throws {
    let base = try LMDBStorage(path: path, options: Format.plain.options)
    let empty = base.bytesOccupied
    let records = try fill(base, count: 200) { testValue($0, length: length) }
    #expect(base.bytesOccupied - empty < 200 * length * 125 / 100)
    #expect(try base.contents() == records)
    try base.commit(RevisionBatch(deletions: records.keys.sorted()[...]))
    #expect(try base.contents().isEmpty && base.bytesOccupied <= empty + 4096)
  }

  @Test func everyLengthAroundAPageBoundaryReadsBack() throws {
    let base = try LMDBStorage(path: path, options: Format.encrypted.options)
    let lengths = Array(0...2) + (1960...2030) + (3650...3700) + (4030...4100)
    let records = try fill(base, count: lengths.count) {
      testValue($0, length: lengths[Int($0.main) - 2])
    }
    #expect(try base.contents() == records)
  }

  @Test func aDefragmentationAddsEncryption() throws {
    let marker = testValue(ChangeRevision(main: 5, sub: 5), length: 40)
    var base = try LMDBStorage(path: path)
    let records = try fill(base, count: 300) { marker + testValue($0, length: 300) }
    try base.commit(RevisionBatch(metadata: [("users", marker)]))
    #expect(!base.isEncrypted && !base.needsConversion && contains(marker))
    base.close()
    base = try LMDBStorage(path: path, options: Format.encrypted.options)
    #expect(base.needsConversion)
    try base.defragment()
    #expect(base.isEncrypted && !base.needsConversion && !contains(marker))
    #expect(try base.contents() == records)
    #expect(try base.metadata("users") == marker)
  }

  @Test(arguments: [nil, SecretKey.random()])
  func aMissingOrWrongKeyIsNotDamage(key: SecretKey?) throws {
    try LMDBStorage(path: path, options: Format.encrypted.options).close()
    let before = readFile(path)
    var options = LMDBStorage.Options()
    options.encoding.key = key
    #expect(throws: StorageError.keyRequired(path: path)) {
      try LMDBStorage(path: path, options: options)
    }
    #expect(readFile(path) == before)
  }

  @Test func aSmallCacheStillReadsEverything() throws {
    var options = Format.plain.options
    options.cacheBytes = 100_000
    let base = try LMDBStorage(path: path, options: options)
    let records = try fill(base, count: 300) { compressibleValue($0, length: 1000) }
    let reader = TieredStorage(over: base).makeReader()
    reader.begin()
    defer { reader.end() }
    for _ in 0..<3 {
      for (revision, record) in records { #expect(try reader.record(of: revision) == record) }
    }
  }

  @Test func theCacheKeepsTheNewestLargeValuesThatFit() throws {
    var options = Format.plain.options
    options.cacheBytes = 1_000_000
    options.pageCache.readCached = { _, _, _ in EAGAIN }
    let base = try LMDBStorage(path: path, options: options)
    let records = try fill(base, count: 5) {
      testValue($0, length: $0.main == 6 ? 600_000 : 200_000)
    }
    let reader = TieredStorage(over: base).makeReader()
    let revisions = records.keys.sorted()
    reader.begin()
    defer { reader.end() }
    for revision in revisions {
      #expect(try reader.record(of: revision) == records[revision])
      #expect(!reader.isResident(revision))
      reader.keep(revision, byteCount: 200_000)
    }
    #expect(revisions.map(reader.isResident) == [false, false, true, true, false])
    for revision in revisions { #expect(try reader.record(of: revision) == records[revision]) }
  }

  @Test func aScrubCanBeCancelled() throws {
    let base = try LMDBStorage(path: path, options: Format.plain.options)
    try fill(base, count: 10) { testValue($0, length: 100) }
    #expect(throws: StorageError.cancelled) { try base.scrub { _ in false } }
    #expect(try base.scrub { _ in true } == base.bytesOnDisk)
    #expect(base.exportCount == 0 && base.damage.error == nil)
  }
}
