import Glibc
import MartletBase
import MartletStorage
import MartletTestSupport
import Testing

/// The stored index.
struct IndexTests {
  private struct Entry: Equatable {
    var revision: ChangeRevision
    var isTombstone: Bool
    var fields: [UInt8]
    var pairBytes: Int
  }

  private let directory = TemporaryDirectory()

  private var path: String { directory.file("store") }

  private func open(
    _ format: Format = .plain,
    blockBytes: Int = 20_000,
    indexedBytesMin: Int = 1
  ) throws -> LMDBStorage {
    var options = format.options
    options.indexedBytesMin = indexedBytesMin
    options.indexBlockBytes = blockBytes
    options.checksPagesDuringScan = true
    options.mayStartFromIndex = true
    options.encoding.compresses = format == .encrypted
    return try LMDBStorage(path: path, options: options)
  }

  /// An encoded pair with a key, a value and a lease, or for a length of 0 a tombstone; and its entry.
  private func change(_ revision: ChangeRevision, valueBytes: Int) -> (Record, Entry) {
    var pair = ByteWriter()
    var fields = ByteWriter()
    Array("key of \(revision.main)".utf8).withUnsafeBytes { pair.append(field: 1, content: $0) }
    fields.append(pair.bytes)
    if valueBytes > 0 {
      [UInt8](repeating: 7, count: valueBytes).withUnsafeBytes {
        pair.append(field: 5, content: $0)
      }
      pair.append(field: 6, varint: revision.main)
      fields.append(field: 6, varint: revision.main)
    }
    let record = Record(tombstone: valueBytes == 0, bytes: [UInt8](pair.bytes))
    return (
      record,
      Entry(
        revision: revision,
        isTombstone: record.tombstone,
        fields: [UInt8](fields.bytes),
        pairBytes: pair.count
      )
    )
  }

  @discardableResult
  private func write(
    _ revisions: [ChangeRevision],
    to base: LMDBStorage,
    valueBytes: () -> Int = { 100 }
  ) throws -> [Entry] {
    let store = TieredStorage(over: base)
    let changes = revisions.map { change($0, valueBytes: valueBytes()) }
    for (record, entry) in changes { store.append(entry.revision, record) }
    try store.flush()
    return changes.map(\.1)
  }

  private func revisions(_ mains: Range<Int64>) -> [ChangeRevision] {
    mains.map { ChangeRevision(main: $0, sub: $0 % 3) }
  }

  private func blocks(of base: LMDBStorage) throws -> [[Entry]] {
    var blocks: [[Entry]] = []
    try base.scanIndex { entries in
      blocks.append(
        entries.map {
          Entry(
            revision: $0.revision,
            isTombstone: $0.isTombstone,
            fields: [UInt8]($0.fields),
            pairBytes: $0.pairBytes
          )
        }
      )
    }
    return blocks
  }

  private func entries(of base: LMDBStorage) throws -> [Entry] {
    try blocks(of: base).flatMap { $0 }
  }

  /// Leaves a closed store whose index has several blocks with pages of their own.
  private func writeIndexedStore() throws -> [Entry] {
    let base = try open()
    defer { base.close() }
    let written = try write(revisions(2..<4000), to: base)
    try base.extendIndex()
    return written
  }

  /// The offset of a page of the index, which has the keys without their values between them.
  private func indexPage(holding entry: Entry) throws -> Int {
    try #require(readFile(path).firstRange(of: entry.fields)).lowerBound & ~4095
  }

  private func overwrite(at offset: Int, with bytes: [UInt8]) {
    let descriptor = Glibc.open(path, O_WRONLY)
    defer { close(descriptor) }
    #expect(pwrite(descriptor, bytes, bytes.count, offset) == bytes.count)
  }

  @Test(.optimizedBuild, arguments: Format.allCases, [60, 400, 5000])
  func theIndexFollowsRandomCommits(format: Format, blockBytes: Int) throws {
    var random = SeededGenerator(seed: UInt64(blockBytes))
    var base = try open(format, blockBytes: blockBytes)
    var model: [ChangeRevision: Entry] = [:]
    var next: Int64 = 2
    for step in 0..<120 {
      if step == 10 { try base.extendIndex() }
      let share: Double = [0.02, 0.3, 0.97][Int.random(in: 0..<3, using: &random)]
      let chosen = model.keys.sorted().filter { _ in
        Double.random(in: 0..<1, using: &random) < share
      }
      var written: [ChangeRevision] = []
      switch Int.random(in: 0..<10, using: &random) {
      case 0..<4:
        written = revisions(next..<next + Int64.random(in: 1...200, using: &random))
        next += Int64(written.count)
      case 4: written = chosen
      case 5..<8:
        let deletions = step % 4 == 0 ? chosen.shuffled(using: &random) : chosen
        try base.commit(RevisionBatch(deletions: deletions[...]))
        for revision in deletions { model[revision] = nil }
      case 8: try base.defragment()
      default:
        base.close()
        base = try open(format, blockBytes: blockBytes)
      }
      let sizes = [0, 1, 127, 128, 3000]
      for entry in try write(
        written,
        to: base,
        valueBytes: { sizes.randomElement(using: &random) ?? 0 }
      ) {
        model[entry.revision] = entry
      }
      guard step >= 10 else { continue }
      try #require(base.startsFromIndex)
      try #require(
        try entries(of: base) == model.values.sorted { $0.revision < $1.revision },
        "step \(step)"
      )
    }
    _ = try base.scrub { _ in true }
    #expect(!base.hasDamagedIndex)
    if format == .encrypted { #expect(readFile(path).firstRange(of: Array("key of".utf8)) == nil) }
  }

  @Test func aPartialIndexIsKeptUpToDateAndContinued() throws {
    var base = try open(indexedBytesMin: .max)
    var expected = try write(revisions(2..<42), to: base) { 1 << 20 }
    base.close()
    base = try open()
    #expect(base.indexBytes == 0 && base.needsIndex)
    try base.extendIndex()
    #expect(base.needsIndex && !base.startsFromIndex)
    let deleted = [expected.removeLast(), expected.removeFirst()].map(\.revision)
    try base.commit(RevisionBatch(deletions: deleted[...]))
    expected += try write(revisions(50..<60), to: base)
    base.close()
    base = try open()
    #expect(!base.startsFromIndex)
    while base.needsIndex { try base.extendIndex() }
    #expect(try base.startsFromIndex && entries(of: base) == expected)
  }

  @Test func theIndexOvertakesHeavyWrites() throws {
    let base = try open(indexedBytesMin: .max)
    defer { base.close() }
    for mains: Range<Int64> in [2..<62, 62..<94] {
      try write(revisions(mains), to: base) { 1 << 20 }
      try base.extendIndex()
    }
    #expect(base.startsFromIndex)
  }

  @Test func aPairThatCannotBeParsedIsKeptWhole() throws {
    let base = try open()
    let store = TieredStorage(over: base)
    let pairs: [[UInt8]] = [[0x2a, 9, 1], [0x2a, 0x81, 0, 1], [0x2a, 0], [0x10, 0x80]]
    for (revision, pair) in zip(revisions(2..<6), pairs) {
      store.append(revision, Record(tombstone: false, bytes: pair))
    }
    try store.flush()
    try base.extendIndex()
    #expect(try entries(of: base).map(\.fields) == pairs)
  }

  @Test func smallBlocksAreMerged() throws {
    let written = try writeIndexedStore()
    let base = try open()
    #expect(try blocks(of: base).count > 3)
    let deleted = written.map(\.revision).filter { $0.main % 100 != 0 }
    try base.commit(RevisionBatch(deletions: deleted[...]))
    #expect(try blocks(of: base).count == 1)
  }

  @Test(arguments: [false, true])
  func aStartReadsNoRecords(hasUncommittedPages: Bool) throws {
    let written = try writeIndexedStore()
    let record = change(written[2000].revision, valueBytes: 100).0
    overwrite(
      at: try #require(readFile(path).firstRange(of: record.bytes)).lowerBound & ~4095,
      with: [9, 9, 9]
    )
    if hasUncommittedPages { writeFile(path, readFile(path) + [UInt8](repeating: 1, count: 8192)) }
    let base = try open()
    #expect(try entries(of: base) == written)
    try write(revisions(5000..<5001), to: base)
    #expect(base.hasSkippedRecords && base.damage.error == nil)
    #expect(throws: StorageError.self) { try base.scrub { _ in true } }
    #expect(base.damage.error != nil)
  }

  @Test func aFileIsNotTruncatedAtADamagedLastPage() throws {
    _ = try writeIndexedStore()
    var content = readFile(path)
    for header in [0, 4096] {
      let field = header + 136..<header + 144
      content[field] = littleEndian(integer(Array(content[field])) - 1)[...]
    }
    writeFile(path, content)
    #expect(throws: StorageError.self) { try open() }
    #expect(readFile(path) == content)
  }

  enum Finder: CaseIterable { case start, scrub, commit }

  /// The first page of a block has LMDB's header, and the second only content.
  @Test(arguments: Finder.allCases, [0, 4096])
  func aDamagedIndexIsRebuilt(finder: Finder, offset: Int) throws {
    var written = try writeIndexedStore()
    overwrite(at: try indexPage(holding: written[0]) + offset, with: [0xff, 0xff, 0xff])
    var base = try open()
    switch finder {
    case .start: #expect(throws: StorageError.self) { try entries(of: base) }
    case .scrub: _ = try base.scrub { _ in true }
    case .commit:
      // Few deletions would only be listed, and leave the block as it is.
      let deleted = written.prefix(written.count / 2).map(\.revision)
      written.removeFirst(deleted.count)
      try base.commit(RevisionBatch(deletions: deleted[...]))
    }
    written += try write(revisions(5000..<5010), to: base)
    base.close()
    base = try open()
    #expect(base.hasDamagedIndex && base.needsConversion && !base.startsFromIndex)
    #expect(try base.contents().count == written.count)
    try base.defragment()
    #expect(!base.needsConversion && base.damage.error == nil)
    #expect(try base.startsFromIndex && entries(of: base) == written)
  }

  @Test func anOutdatedBlockIsNoticed() throws {
    var base = try open()
    let revision = ChangeRevision(main: 2, sub: 0)
    let entry = try write([revision], to: base)[0]
    try base.extendIndex()
    func blockRange(in file: [UInt8], valueBytes: UInt8) throws -> Range<Int> {
      let head: [UInt8] = [2, 0, valueBytes, UInt8(2 * entry.fields.count)]
      let content = try #require(file.firstRange(of: head + entry.fields))
      return content.lowerBound..<content.upperBound + 4
    }
    let before = readFile(path)
    try write([revision], to: base) { 101 }
    base.close()
    let outdated = Array(before[try blockRange(in: before, valueBytes: 100)])
    overwrite(at: try blockRange(in: readFile(path), valueBytes: 101).lowerBound, with: outdated)
    base = try open()
    #expect(
      throws: StorageError.corrupt(
        path: path,
        reason: "a block of its index is missing or outdated"
      )
    ) {
      try entries(of: base)
    }
  }
}
