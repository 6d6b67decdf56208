import MartletBase
import MartletStorage
import Testing

/// Flushes of more tombstones than one transaction takes.
struct PieceTests {
  private static let deletion: Int64 = 12
  private static let keyCount = 300
  private static let pieceBytes = 2000

  /// A store with revisions up to 10 in its file, and a sealed memtable with a put, a run of tombstones and another put.
  private final class Setting {
    let directory = TemporaryDirectory()
    let options: LMDBStorage.Options
    let base: LMDBStorage
    let store: TieredStorage
    let job: FlushJob
    let before: [ChangeRevision: Record]
    private(set) var after: [ChangeRevision: Record]

    var path: String { directory.file("db") }

    init(_ format: Format) throws {
      var options = format.options
      // One of the two also has an index.
      if format == .encrypted {
        options.indexedBytesMin = 1
        options.indexBlockBytes = 500
      }
      self.options = options
      base = try LMDBStorage(path: directory.file("db"), options: options)
      store = TieredStorage(over: base)
      for main: Int64 in 2...10 { store.append(ChangeRevision(main: main, sub: 0), put(main)) }
      try store.flush([("applied", littleEndian(10))])
      before = try base.contents()
      after = before
      after.merge(appendDeletion(to: store)) { $1 }
      job = try #require(store.seal(metadata: [("applied", littleEndian(13))]))
    }

    func commitPiece() throws -> Bool { try job.commitPiece(bytesMax: PieceTests.pieceBytes) }

    /// What a crash now would leave.
    func openCopy(isReadOnly: Bool = false) throws -> LMDBStorage {
      let copy = directory.file("copy-\(directory.names.count)")
      copyFile(path, to: copy)
      var options = options
      options.isReadOnly = isReadOnly
      return try LMDBStorage(path: copy, options: options)
    }
  }

  private final class Keys {
    let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 8 * keyCount, alignment: 8)

    deinit { memory.deallocate() }
  }

  private static func put(_ main: Int64) -> Record {
    Record(tombstone: false, bytes: testValue(ChangeRevision(main: main, sub: 0), length: 100))
  }

  private static func appendDeletion(to store: TieredStorage) -> [ChangeRevision: Record] {
    var added = [
      ChangeRevision(main: 11, sub: 0): put(11), ChangeRevision(main: 13, sub: 0): put(13),
    ]
    store.append(ChangeRevision(main: 11, sub: 0), put(11))
    let keys = Keys()
    let first = ChangeRevision(main: deletion, sub: 0)
    let run = TombstoneRun(from: first, capacity: keyCount, loan: KeyLoan(from: keys), pin: keys)
    for number in 0..<keyCount {
      keys.memory.storeBytes(of: number, toByteOffset: 8 * number, as: Int.self)
      let key = UnsafeRawBufferPointer(rebasing: keys.memory[8 * number..<8 * number + 8])
      run.append(key: key)
      let revision = ChangeRevision(main: deletion, sub: Int64(number))
      added[revision] = Record(tombstone: true, bytes: [0x0a, 8] + key)
    }
    store.append(run)
    store.append(ChangeRevision(main: 13, sub: 0), put(13))
    return added
  }

  private func exported(_ base: LMDBStorage) throws -> [ChangeRevision: Record] {
    let export = try LMDBExport(of: base)
    defer { export.end() }
    var found: [ChangeRevision: Record] = [:]
    let isAtEnd = try export.forEachRevision(from: .first) { revision, isTombstone, bytes in
      found[revision] = Record(tombstone: isTombstone, bytes: [UInt8](bytes))
      return true
    }
    #expect(isAtEnd)
    return found
  }

  @Test(arguments: Format.allCases)
  func thePiecesCountOnlyTogether(format: Format) throws {
    let setting = try Setting(format)
    var pieces = 1
    while try !setting.commitPiece() {
      pieces += 1
      #expect(try exported(setting.base) == setting.before)
      for copy in [try setting.openCopy(isReadOnly: true), try setting.openCopy()] {
        #expect(try copy.contents() == setting.before)
        #expect(integer(try copy.metadata("applied")) == 10)
      }
    }
    #expect(pieces > 5)
    #expect(try setting.base.unfinishedFlush() == nil)
    #expect(try exported(setting.base) == setting.after)
    #expect(try setting.openCopy().contents() == setting.after)
    #expect(integer(try setting.base.metadata("applied")) == 13)
  }

  /// A forced new cluster may continue with other entries than the lost ones.
  @Test(arguments: Format.allCases, [false, true])
  func aStartDiscardsThePieces(format: Format, isReplayed: Bool) throws {
    let setting = try Setting(format)
    for _ in 0..<4 { try #require(try !setting.commitPiece()) }
    let base = try setting.openCopy()
    #expect(try base.unfinishedFlush() == nil)
    let store = TieredStorage(over: base)
    var expected = setting.before
    if isReplayed {
      expected.merge(Self.appendDeletion(to: store)) { $1 }
    } else {
      expected[ChangeRevision(main: Self.deletion, sub: 0)] = Self.put(Self.deletion)
      store.append(ChangeRevision(main: Self.deletion, sub: 0), Self.put(Self.deletion))
    }
    try store.flush()
    #expect(try base.contents() == expected)
    _ = try base.scrub { _ in true }
    #expect(!base.hasDamagedIndex)
  }

  @Test(arguments: Format.allCases)
  func aDefragmentationBetweenPiecesKeepsThemUnfinished(format: Format) throws {
    let setting = try Setting(format)
    for _ in 0..<3 { try #require(try !setting.commitPiece()) }
    try setting.base.defragment()
    _ = try setting.base.scrub { _ in true }
    #expect(try setting.openCopy().contents() == setting.before)
    try setting.job.run()
    #expect(try setting.openCopy().contents() == setting.after)
  }

  @Test func readersSeeEachRevisionOnceBetweenPieces() throws {
    let setting = try Setting(.plain)
    let reader = setting.store.makeReader()
    let starts: [(Int64, Int64)] = [(0, 0), (12, 0), (12, 1), (12, 299), (12, 300), (13, 0)]
    repeat {
      for first in starts.map({ ChangeRevision(main: $0, sub: $1) }) {
        var found: [ChangeRevision] = []
        reader.begin()
        try reader.scan(from: first, through: .last) { revision, isTombstone, bytes in
          #expect(setting.after[revision] == Record(tombstone: isTombstone, bytes: [UInt8](bytes)))
          found.append(revision)
          return true
        }
        reader.end()
        #expect(found == setting.after.keys.filter { $0 >= first }.sorted())
      }
    } while try !setting.commitPiece()
  }

  @Test func aSmallRunIsFlushedInOneTransaction() throws {
    let setting = try Setting(.plain)
    #expect(try setting.job.commitPiece(bytesMax: 1 << 20))
    #expect(try setting.base.contents() == setting.after)
  }
}
