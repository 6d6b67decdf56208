import CMartletGuardedLMDB
package import MartletBase
package import MartletCrypto
import MartletFiles

/// The keys and values of a store's file as LMDB has them, whatever its format is. It is safe on a damaged file, and changes nothing.
/// Nobody may write to the file meanwhile, and one thread at a time may use the object.
package final class RawFile {
  package let path: String
  private let header: LMDBHeader
  private let snapshot: LMDBSnapshot
  private var cursor: LMDBCursor { snapshot.records.cursor }
  private var buffer = ByteWriter()

  /// Checks only the pages that lead to the format.
  package init(path: String, memory: MemoryPlan) throws(StorageError) {
    self.path = path
    let file: OpenFile = try StorageError.wrapping(OpenFile(reading: path))
    defer { file.close() }
    header = try LMDBHeader.newest(file.descriptor, path: path)
    try LMDBStructure.check(
      file.descriptor,
      header,
      path: path,
      around: [KeyRange(NamedKey.format)]
    )
    var options = LMDBStorage.Options(memory: memory)
    options.isReadOnly = true
    options.mapBytes = 0
    options.cacheBytes = 0
    snapshot = try LMDBSnapshot(
      of: LMDBEnvironment(path: path, options, isChecked: true, isRaw: true),
      path: path
    )
  }

  deinit { snapshot.close() }

  /// The size of the pages that hold data.
  package var bytesOccupied: Int { snapshot.environment.sizes().occupied }

  /// The number of the file's format.
  package func formatVersion() throws(StorageError) -> Int {
    try Int(FileFormat.version(in: value(of: NamedKey.format) ?? [], path: path))
  }

  /// For a file whose format names a key and a salt as the current one does. Throws `corrupt` or `keyRequired`.
  package func makeOpener(dataKey: SecretKey?) throws(StorageError) -> RecordOpener {
    let stored: [UInt8] = try value(of: NamedKey.format) ?? []
    let format = try FileFormat(decoding: stored, dataKey: dataKey, path: path)
    return RecordOpener(RecordCodec(path: path, format: format, cacheBytes: 0))
  }

  /// The value of a key that `forEachNamedKey` has visited.
  package func value(of key: [UInt8]) throws(StorageError) -> [UInt8]? {
    try key.withBytes(cursor.find) ? [UInt8](readValue()) : nil
  }

  /// Checks the pages of the keys that sort before the revisions, and visits these in ascending order. A block of the index is not
  /// read, and has an empty value.
  package func forEachNamedKey(
    _ visit: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Void
  ) throws {
    let descriptor: Int32 = snapshot.environment.descriptor
    _ = try LMDBStructure.begin(descriptor, header, path: path, pageCache: PageCacheCalls())
    var previous: [UInt8] = []
    var isFound: Bool = try cursor.move(MDB_FIRST)
    while isFound, !RevisionKey.isInRange(cursor.key) {
      guard previous.lexicographicallyPrecedes(cursor.key) else { throw disorder }
      previous = Array(cursor.key)
      let empty = UnsafeRawBufferPointer(start: nil, count: 0)
      try visit(cursor.key, NamedKey.isIndexBlock(cursor.key) ? empty : readValue())
      isFound = try cursor.move(MDB_NEXT)
    }
  }

  /// Checks all pages, and visits the pieces of the changes' records in ascending order. A record's first piece has the number 0.
  package func forEachPiece(
    _ visit: (
      _ revision: ChangeRevision, _ number: Int, _ key: UnsafeRawBufferPointer,
      _ value: UnsafeRawBufferPointer
    ) throws -> Void
  ) throws {
    try LMDBStructure.check(snapshot.environment.descriptor, header, path: path)
    var previous: (revision: ChangeRevision, number: Int)?
    var isFound: Bool = try [UInt8]([0x80]).withBytes(cursor.seek)
    while isFound {
      let key: UnsafeRawBufferPointer = cursor.key
      guard let revision = RevisionKey.revision(ofPiece: key) else { throw disorder }
      let number: Int = previous.flatMap { $0.revision == revision ? $0.number + 1 : nil } ?? 0
      let suffix: Slice<UnsafeRawBufferPointer> = key[RevisionKey.byteCount...]
      guard revision >= previous?.revision ?? .first,
        number == 0 ? suffix.isEmpty : suffix.map({ Int($0) }) == [number]
      else { throw disorder }
      previous = (revision, number)
      snapshot.prefetcher.willScan(revision, valueBytes: cursor.valueBytes)
      try visit(revision, number, key, readValue())
      isFound = try cursor.move(MDB_NEXT)
    }
  }

  /// The revision that a key, or the mark of an unfinished flush, names.
  package static func revision(in bytes: UnsafeRawBufferPointer) -> ChangeRevision? {
    RevisionKey.revision(of: bytes)
  }

  private func readValue() throws(StorageError) -> UnsafeRawBufferPointer {
    buffer.removeAll()
    try cursor.appendValue(to: &buffer)
    snapshot.noteRead(cursor.key.count + buffer.count)
    return buffer.bytes
  }

  private var disorder: StorageError {
    .corrupt(path: path, reason: "a key is malformed or out of order")
  }
}
