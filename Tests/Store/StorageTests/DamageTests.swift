import Glibc
import MartletBase
import MartletStorage
import MartletTestSupport
import Testing

/// Damages a plain or an encrypted file at random, while it is closed or open. Every operation must then be right or report damage.
@Suite struct DamageTests {
  private enum Kind: CaseIterable {
    case flip
    /// A flip where LMDB keeps its structure, which uniform flips rarely hit.
    case flipInPageHead
    case flipInHeader
    case zeroPage, swapPages, stalePage, truncation
  }

  /// A file with values of all kinds and with deletions, and an earlier state of it.
  private struct Sample {
    var records: [ChangeRevision: Record] = [:]
    var earlier: [UInt8] = []
    var file: [UInt8] = []
    let metadata: MetadataChanges = (0..<40).map {
      ("name-\($0)", testValue(ChangeRevision(main: 0, sub: $0), length: $0 == 7 ? 5000 : 90))
    }

    static let deletedBelow: Int64 = 200

    init(_ format: Format, at path: String) throws {
      var options = format.options
      // This makes the file have an index and hidden records.
      options.indexedBytesMin = 1
      let store = TieredStorage(over: try LMDBStorage(path: path, options: options))
      for main in Int64(2)..<400 {
        let revision = ChangeRevision(main: main, sub: 0)
        let bytes =
          switch main % 20 {
          case 0: testValue(revision, length: 2000 + Int(main) * 20)
          case 1..<6: compressibleValue(revision, length: 1500)
          default: testValue(revision, length: testLength(revision))
          }
        records[revision] = Record(tombstone: main % 7 == 0, bytes: bytes)
        store.append(revision, Record(tombstone: main % 7 == 0, bytes: bytes))
        if main % 50 == 0 { try store.flush([("name-1", littleEndian(main))]) }
        if main == 300 { earlier = readFile(path) }
      }
      let deleted = records.keys.filter { $0.main < Self.deletedBelow && $0.main % 3 == 0 }
      for revision in deleted { records[revision] = nil }
      store.delete(deleted)
      try store.flush(metadata)
      while try store.commitDeletions() == .more {}
      // A damaged header can lead back to the commit before it, which is valid: the log replays the rest.
      try store.flush(metadata)
      file = readFile(path)
      #expect((store.base as? LMDBStorage)?.hiddenCount ?? 0 > 0)
    }
  }

  private func damage(
    _ path: String,
    _ kind: Kind,
    _ sample: Sample,
    _ random: inout SeededGenerator
  ) {
    let descriptor = open(path, O_WRONLY)
    defer { close(descriptor) }
    func pick(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }
    func write(_ bytes: ArraySlice<UInt8>, at offset: Int) {
      #expect(pwrite(descriptor, Array(bytes), bytes.count, offset) == bytes.count)
    }
    func flip(_ offset: Int) { write([sample.file[offset] ^ 1 << pick(0..<8)], at: offset) }
    let one = pick(0..<sample.file.count) & ~4095
    let other = pick(0..<sample.file.count) & ~4095
    switch kind {
    case .flip: flip(pick(0..<sample.file.count))
    case .flipInPageHead: flip(one + pick(0..<40))
    case .flipInHeader: flip(4096 * pick(0..<2) + pick(16..<152))
    case .zeroPage: write(ArraySlice(repeating: 0, count: 4096), at: one)
    case .swapPages:
      write(sample.file[one..<one + 4096], at: other)
      write(sample.file[other..<other + 4096], at: one)
    case .stalePage:
      let offset = pick(8192..<sample.earlier.count) & ~4095
      write(sample.earlier[offset..<offset + 4096], at: offset)
    case .truncation: #expect(ftruncate(descriptor, pick(1..<sample.file.count)) == 0)
    }
  }

  /// Runs each operation, even after another has found damage. Returns whether one has.
  private func exercise(_ base: LMDBStorage, _ sample: Sample, _ label: Comment) -> Bool {
    var expected = sample.records
    func attempt(_ operation: () throws -> Void) {
      do {
        try operation()
      } catch {
        #expect((error as? StorageError)?.isDamage == true, "\(label): \(error)")
        #expect(base.damage.error != nil, label)
      }
    }
    let reader = TieredStorage(over: base).makeReader()
    reader.begin()
    reader.prefetch(expected.keys.filter { $0.main % 4 == 0 })
    var isMissing = false
    for (revision, record) in expected {
      attempt {
        // The key index notices a revision that is not found.
        guard let found = try reader.record(of: revision) else {
          isMissing = true
          return
        }
        #expect(found == record, label)
      }
    }
    reader.end()
    attempt {
      var found: [ChangeRevision] = []
      let first = ChangeRevision(main: Sample.deletedBelow, sub: 0)
      try base.scan(from: first, through: .last) { revision, _, _ in
        found.append(revision)
        return true
      }
      #expect(found == expected.keys.filter { $0 >= first }.sorted(), label)
    }
    attempt {
      let found = try base.contents()
      #expect(found == expected, label)
    }
    attempt {
      let (records, metadata) = try exported(base)
      #expect(records == expected, label)
      #expect(metadata == Dictionary(uniqueKeysWithValues: sample.metadata.map { ($0, $1) }), label)
    }
    #expect(!isMissing || base.damage.error != nil, label)
    return base.damage.error != nil || change(base, &expected, label)
  }

  private func exported(
    _ base: LMDBStorage
  ) throws -> ([ChangeRevision: Record], [String: [UInt8]?]) {
    let export = try LMDBExport(of: base)
    defer { export.end() }
    var records: [ChangeRevision: Record] = [:]
    var metadata: [String: [UInt8]?] = [:]
    var parser = RecordParser()
    var buffer = [UInt8](repeating: 0, count: 30_000)
    while case let count = try buffer.withUnsafeMutableBytes(export.next), count > 0 {
      try buffer[..<count].withUnsafeBytes { part in
        try parser.parse(part) { record in
          switch record {
          case .metadata(let key, let value): metadata[key] = [UInt8](value)
          case .revision(let revision, let value, _):
            records[revision] = Record(tombstone: value.tombstone, bytes: [UInt8](value.bytes))
          }
        }
      }
    }
    return (records, metadata)
  }

  /// Commits and scrubs. Returns whether that found damage.
  private func change(
    _ base: LMDBStorage,
    _ expected: inout [ChangeRevision: Record],
    _ label: Comment
  ) -> Bool {
    do {
      let deleted = expected.keys.filter { $0.main % 4 == 0 }.sorted()
      try base.commit(RevisionBatch(metadata: [("name-7", [1])], deletions: deleted[...]))
      for revision in deleted { expected[revision] = nil }
      _ = try base.scrub { _ in true }
      let found = try base.contents()
      #expect(found == expected, label)
      return false
    } catch {
      #expect((error as? StorageError)?.isDamage == true, "\(label): \(error)")
      return true
    }
  }

  @Test(.optimizedBuild, arguments: Format.allCases, [false, true])
  func damageIsHarmlessOrReported(format: Format, isOpen: Bool) throws {
    let directory = TemporaryDirectory()
    let sample = try Sample(format, at: directory.file("sample"))
    var options = format.options
    options.syncsCommits = isOpen
    options.cacheBytes = 0
    var reported: Set<Kind> = []
    let rounds = getenv("MARTLET_LONG").map { String(cString: $0) } == "1" ? 7000 : 210
    // In the last one, an export continues its scan at a leaf that was swapped.
    for round in Array(0..<rounds) + [2741] {
      var random = SeededGenerator(seed: UInt64(round))
      let path = directory.file("db")
      let kind = Kind.allCases[round % Kind.allCases.count]
      let label: Comment = "round \(round), \(kind)"
      unlink(path)
      writeFile(path, sample.file)
      if !isOpen { damage(path, kind, sample, &random) }
      options.checksPagesDuringScan = !isOpen && round % 2 == 0
      do throws(StorageError) {
        let base = try LMDBStorage(path: path, options: options)
        defer { base.close() }
        if options.checksPagesDuringScan { try base.scanAll { _, _, _ in true } }
        if isOpen { damage(path, kind, sample, &random) }
        // In every other round the writer meets the damage first.
        var expected = sample.records
        let writesFirst = isOpen && round % 2 == 0
        if writesFirst ? change(base, &expected, label) : exercise(base, sample, label) {
          reported.insert(kind)
          #expect(throws: StorageError.self, label) { try base.commit(RevisionBatch()) }
        }
      } catch {
        #expect(error.isDamage, "\(label): \(error)")
        reported.insert(kind)
      }
    }
    #expect(reported == Set(Kind.allCases))
  }

  /// A defragmentation gives the copy new checksums, which must not cover up the loss of a record.
  @Test func defragmentationDoesNotHideALostRecord() throws {
    let directory = TemporaryDirectory()
    let path = directory.file("db")
    let sample = try Sample(.plain, at: path)
    let base = try LMDBStorage(path: path)
    // Shortens the directory of each leaf page that ends with an old, unsplit revision by one node.
    let descriptor = open(path, O_WRONLY)
    defer { close(descriptor) }
    for page in stride(from: 8192, to: sample.file.count, by: 4096)
    where sample.file[page + 10] == 2 {
      let lower = Int(sample.file[page + 12])
      let node = page + Int(sample.file[page + lower - 2]) + Int(sample.file[page + lower - 1]) << 8
      guard lower > 20, sample.file[node + 6] == 16, sample.file[node + 14] == 0,
        sample.file[node + 15] < 100, sample.file[node + 15] % 20 != 0
      else { continue }
      #expect(pwrite(descriptor, [UInt8(lower - 2)], 1, page + 12) == 1)
    }
    #expect(
      throws: StorageError.corrupt(
        path: path,
        reason: "its revisions are not those that were written"
      )
    ) {
      try base.defragment()
    }
  }
}
