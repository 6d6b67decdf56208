import MartletBase
import MartletStorage
import MartletThreads
import Testing

/// The stream between members carries compressed changes, which the receiver stores as they are.
@Suite struct CompressedExportTests {
  private let directory = TemporaryDirectory()

  /// A store with a dictionary, and with changes that use it, that use none, and that are not compressed.
  private func makeSource(_ format: Format = .plain, count: Int64 = 900) throws -> LMDBStorage {
    let base = try LMDBStorage(path: directory.file("source"), options: format.options)
    let store = TieredStorage(over: base)
    for main in 2..<2 + count {
      let revision = ChangeRevision(main: main, sub: 0)
      let bytes =
        main % 9 == 0
        ? testValue(revision, length: 600)
        : compressibleValue(revision, length: main % 100 == 0 ? 30_000 : main % 7 == 0 ? 100 : 2000)
      store.append(revision, Record(tombstone: main % 5 == 0, bytes: bytes))
    }
    try store.flush([("applied", [1])])
    return base
  }

  private func stream(of base: LMDBStorage) throws -> [UInt8] {
    let export = try LMDBExport(of: base)
    defer { export.end() }
    export.keepCompression()
    let stream = try [UInt8](unsafeUninitializedCapacity: export.bytesMax + 1) { buffer, used in
      used = try export.next(into: UnsafeMutableRawBufferPointer(buffer))
    }
    #expect(stream.count <= export.bytesMax)
    return stream
  }

  private func receive(_ stream: [UInt8], part: Int, into base: LMDBStorage) throws {
    let store = TieredStorage(over: base)
    let frames = CompressedValues()
    var parser = RecordParser()
    for start in stride(from: 0, to: stream.count, by: part) {
      try stream[start...].prefix(part).withUnsafeBytes { part in
        try parser.parse(part) { record in
          guard case .revision(let revision, let value, let frame) = record else { return }
          store.append(revision, tombstone: value.tombstone, bytes: value.bytes)
          if let frame { frames.append(frame, of: revision) }
        }
      }
    }
    try parser.finish()
    let job = try #require(store.seal(metadata: []))
    try job.run(compressed: frames)
    store.finish(job)
  }

  private func error(in stream: [UInt8]) throws -> RecordParser.ValidationError? {
    var parser = RecordParser()
    do {
      try stream.withUnsafeBytes { try parser.parse($0) { _ in } }
      try parser.finish()
    } catch let error as RecordParser.ValidationError {
      return error
    }
    return nil
  }

  @Test(arguments: Format.allCases, Format.allCases)
  func plainAndEncryptedStoresReceiveFromEachOther(from sender: Format, to receiver: Format) throws
  {
    let source = try makeSource(sender)
    let stream = try stream(of: source)
    let contentBytes = try source.contents().values.reduce(0) { $0 + $1.bytes.count }
    #expect(stream.count < contentBytes / 4 * 3)
    let path = directory.file("target")
    let target = try LMDBStorage(path: path, options: receiver.options)
    try receive(stream, part: 777, into: target)
    target.close()
    let reopened = try LMDBStorage(path: path, options: receiver.options)
    #expect(try reopened.contents() == source.contents())
    _ = try reopened.scrub { _ in true }
  }

  @Test func framesAreKept() throws {
    // The first dictionary depends on which values were written first, so a receiver that compressed again would train another.
    let source = try makeSource(count: 1500)
    try source.commit(RevisionBatch(deletions: source.contents().keys.sorted().prefix(800)))
    let target = try LMDBStorage(path: directory.file("target"), options: Format.plain.options)
    try receive(stream(of: source), part: 100_000, into: target)
    try target.commit(RevisionBatch(metadata: [("applied", [1])]))
    #expect(try stream(of: target) == stream(of: source))
  }

  @Test func aReceiverWithoutCompressionStoresPlainValues() throws {
    let source = try makeSource()
    var options = Format.plain.options
    options.encoding.compresses = false
    let target = try LMDBStorage(path: directory.file("target"), options: options)
    try receive(stream(of: source), part: 100_000, into: target)
    #expect(target.compressionRatio > 0.6 && source.compressionRatio < 0.6)
    #expect(try target.contents() == source.contents())
  }

  @Test func lengthsNeedNoDecompression() throws {
    let source = try makeSource()
    let export = try LMDBExport(of: source)
    defer { export.end() }
    var lengths: [ChangeRevision: Int] = [:]
    let isAtEnd = try export.forEachLength(from: .first) { revision, isTombstone, count in
      lengths[revision] = isTombstone ? -count : count
      return true
    }
    #expect(isAtEnd)
    #expect(try lengths == source.contents().mapValues { ($0.tombstone ? -1 : 1) * $0.bytes.count })
  }

  @Test func lengthsAreASmallPartOfTheProgress() throws {
    let source = try makeSource()
    let export = try LMDBExport(of: source, as: .clientSnapshot, readsLengths: true)
    defer { export.end() }
    _ = try export.forEachLength(from: .first) { _, _, _ in true }
    let measured = source.activities.running.map(\.percent)
    _ = try export.forEachRevision(from: .first) { _, _, _ in true }
    #expect(measured == [6])
    #expect(source.activities.running.map(\.percent) == [99])
  }

  @Test func malformedStreamsAreRejected() throws {
    let stream = try stream(of: makeSource())
    // The format takes 10 bytes. The dictionary follows: its head, and a key of 3 bytes.
    let length = stream.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 11, as: UInt32.self) }
    let dictionary = 10..<18 + Int(UInt32(littleEndian: length))
    func error(_ change: (inout [UInt8]) -> Void) throws -> RecordParser.ValidationError? {
      var changed = stream
      change(&changed)
      return try self.error(in: changed)
    }
    #expect(try error { _ in } == nil)
    #expect(try error { $0[6] = 1 } == .strangeKey, "a dictionary in a plain stream")
    #expect(try error { $0[17] = 2 } == .strangeDictionary)
    #expect(try error { $0.insert(contentsOf: stream[dictionary], at: 10) } == .strangeDictionary)
    #expect(try error { $0.insert(contentsOf: stream[..<10], at: 10) } == .disordered)
    #expect(try error { $0 += stream[dictionary] } == .disordered)
    guard case .strangeValue = try error({ $0.removeSubrange(dictionary) }) else {
      Issue.record("a change without its dictionary was accepted")
      return
    }
    var generator = SeededGenerator(seed: 1)
    let beginning = Array(stream.prefix(dictionary.upperBound + 4000))
    for _ in 0..<300 {
      var changed = beginning
      let start = Bool.random(using: &generator) ? dictionary.upperBound : 0
      changed[start + .random(in: 0..<200, using: &generator)] = .random(
        in: 0 ... .max,
        using: &generator
      )
      #expect(try self.error(in: changed) != nil, "it is cut off at least")
    }
  }
}
