import CMartletGuardedLMDB
import MartletBase
import MartletCompression
import Synchronization

/// Writes and removes the records of one LMDB transaction, in either format, and keeps the summary up to date.
struct RecordWriter: ~Copyable {
  private(set) var summary: StoreSummary
  private let records: RecordCursor
  private let cursor: LMDBCursor
  private let environment: LMDBEnvironment
  private let codec: RecordCodec
  /// Nil in format 1.
  private let encoder: RecordEncoder?
  /// Nil if the file has no index.
  private var index: IndexEditor?
  private var plainRecord = ByteWriter()

  /// `summary` is that of the last commit. A file of format 1 has none, and gets none.
  init(
    _ records: RecordCursor,
    _ environment: LMDBEnvironment,
    _ summary: StoreSummary
  ) throws(StorageError) {
    var summary = summary
    let encoder = environment.encoder
    if encoder == nil, try records.cursor.move(MDB_LAST) {
      summary.lastWritten = RevisionKey.revision(of: records.cursor.key) ?? .first
    }
    self.records = records
    cursor = records.cursor
    self.environment = environment
    codec = environment.codec
    self.encoder = encoder
    self.summary = summary
    guard let encoder, let state = summary.index else { return }
    index = IndexEditor(state, cursor, environment, encoder)
  }

  mutating func write(_ batch: RevisionBatch) throws(StorageError) {
    var position = 0
    try batch.forEachRevision { revision, value throws(StorageError) in
      let compressed: CompressedValue? = batch.compressed?.value(of: revision, from: &position)
      try write(revision, value, compressed: compressed, prefersSpeed: environment.prefersSpeed)
    }
    for revision in batch.deletions { try remove(revision) }
    for (name, value) in batch.metadata {
      let key = NamedKey.metadata(name)
      guard let value else {
        try key.withBytes { key throws(StorageError) in try removeNamed(key) }
        continue
      }
      try value.withBytes { value throws(StorageError) in try write(named: key, value) }
    }
  }

  // MARK: Revisions

  @inline(__always)
  mutating func write(
    _ revision: ChangeRevision,
    _ value: RevisionValue,
    compressed: CompressedValue? = nil,
    prefersSpeed: Bool = false
  ) throws(StorageError) {
    let isLast = revision > summary.lastWritten
    if !isLast { try remove(revision) }
    let predecessor = isLast ? summary.lastWritten : .first
    if isLast { summary.lastWritten = revision }
    try RevisionKey(revision).withBytes { key throws(StorageError) in
      guard let encoder else {
        plainRecord.removeAll()
        value.appendPlainRecord(to: &plainRecord)
        return try cursor.put(key, plainRecord.bytes, isLast: isLast)
      }
      let record = encoder.encode(
        value,
        compressed: compressed,
        of: revision,
        after: predecessor,
        key: key,
        prefersSpeed: prefersSpeed
      )
      summary.plainSpace += RecordSpace.bytes(ofPair: value.bytes.count)
      try writePieces(of: record, revision, isLast: isLast)
    }
    try index?.set(revision, to: value)
  }

  @inline(__always)
  private mutating func writePieces(
    of record: UnsafeRawBufferPointer,
    _ revision: ChangeRevision,
    isLast: Bool
  ) throws(StorageError) {
    var (start, end) = (0, RecordSpace.firstPieceBytes(ofRecord: record.count))
    var number: UInt8 = 0
    while start < record.count {
      let piece = UnsafeRawBufferPointer(rebasing: record[start..<end])
      try RevisionKey(revision).withBytes(piece: number) { key throws(StorageError) in
        try cursor.put(key, piece, isLast: isLast)
        let digested = UnsafeRawBufferPointer(rebasing: piece.prefix(StoreSummary.digestedBytes))
        summary.revisionDigest &+= records.digestFunction.term(key: key, digested: digested)
      }
      summary.storedSpace += RecordSpace.bytes(ofValue: piece.count)
      (start, end) = (end, min(end + RecordSpace.pieceBytes, record.count))
      number += 1
    }
  }

  /// Does nothing if the revision is not stored. The record is not verified, but damage to the lengths that are taken from
  /// it leaves the digest wrong.
  mutating func remove(_ revision: ChangeRevision) throws(StorageError) {
    let key = RevisionKey(revision)
    guard try key.withBytes(cursor.find) else { return }
    codec.cache.remove(revision)
    guard encoder != nil else { return try cursor.delete() }
    summary.highestDeleted = max(summary.highestDeleted, revision)
    let (term, digested) = try records.digestTerm()
    guard let (header, _) = RecordHeader.decode(digested, for: nil) else {
      throw .corrupt(path: codec.path, reason: "revision \(revision) is malformed")
    }
    summary.plainSpace -= RecordSpace.bytes(ofPair: header.contentBytes)
    let mayHavePieces = RecordSpace.mayHavePieces(bodyBytes: header.bodyBytes)
    try removePiece(term: term)
    try index?.set(revision, to: nil)
    guard mayHavePieces else { return }
    for number in 1...UInt8.max {
      guard try key.withBytes(piece: number, cursor.find) else { return }
      try removePiece(term: records.digestTerm().term)
    }
  }

  private mutating func removePiece(term: UInt64) throws(StorageError) {
    summary.revisionDigest &-= term
    summary.storedSpace -= RecordSpace.bytes(ofValue: cursor.valueBytes)
    try cursor.delete()
  }

  // MARK: Named keys

  mutating func write(named key: [UInt8], _ content: UnsafeRawBufferPointer) throws(StorageError) {
    try key.withBytes { key throws(StorageError) in
      try put(named: key, encoder?.encode(content, key: key) ?? content)
    }
  }

  /// Writes the first key of a new file.
  mutating func writeFormat() throws(StorageError) {
    try write(format: codec.format.encoded)
  }

  /// Returns the index. A file without one gets an empty one, which changes format 2 to format 3.
  mutating func beginIndex() throws(StorageError) -> IndexEditor {
    if let index { return index }
    guard let encoder else { preconditionFailure("an index in a file of format 1") }
    try write(format: codec.format.encodedWithIndex)
    let empty = IndexEditor(IndexSummary(), cursor, environment, encoder)
    index = empty
    return empty
  }

  private mutating func write(format: [UInt8]) throws(StorageError) {
    try NamedKey.format.withBytes { key throws(StorageError) in
      try format.withBytes { value throws(StorageError) in try put(named: key, value) }
    }
  }

  private mutating func put(
    named key: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer
  ) throws(StorageError) {
    if try cursor.find(key) { summary.namedDigest &-= try records.digestTerm().term }
    summary.namedDigest &+= records.digestFunction.term(key: key, digested: value)
    try cursor.put(key, value)
  }

  private mutating func removeNamed(_ key: UnsafeRawBufferPointer) throws(StorageError) {
    guard try cursor.find(key) else { return }
    summary.namedDigest &-= try records.digestTerm().term
    try cursor.delete()
  }

  /// Writes the dictionaries after the first `storedCount`, the rest of the index, and the summary. Returns how many dictionaries there are.
  mutating func finish(dictionariesStored storedCount: Int) throws(StorageError) -> Int {
    guard let encoder else { return 0 }
    let dictionaries = codec.dictionaries.withLock { $0 }
    for index in storedCount..<dictionaries.count {
      try dictionaries[index].bytes.withBytes { bytes throws(StorageError) in
        try write(named: NamedKey.dictionary(index + 1), bytes)
      }
    }
    summary.index = try index?.finish()
    summary.sequence += 1
    try NamedKey.summary.withBytes { key throws(StorageError) in
      try summary.encoded.withBytes { content throws(StorageError) in
        try cursor.put(key, encoder.encode(content, key: key))
      }
    }
    return dictionaries.count
  }
}
