import CMartletGuardedLMDB
import MartletBase
import MartletCompression
import Synchronization

/// Writes and removes the records of one LMDB transaction, and keeps the summary up to date.
struct RecordWriter: ~Copyable {
  var summary: StoreSummary
  let records: RecordCursor
  let cursor: LMDBCursor
  private let environment: LMDBEnvironment
  let codec: RecordCodec
  private let encoder: RecordEncoder
  /// Nil if the file has no index.
  private(set) var index: IndexEditor?

  /// `summary` is that of the last commit.
  init(_ records: RecordCursor, _ environment: LMDBEnvironment, _ summary: StoreSummary) {
    self.records = records
    cursor = records.cursor
    self.environment = environment
    codec = environment.codec
    encoder = environment.encoder
    self.summary = summary
    guard let state = summary.index else { return }
    index = IndexEditor(state, cursor, environment, encoder)
  }

  /// The deletions of the batch need a `DeletionPlan`.
  mutating func write(_ batch: RevisionBatch) throws(StorageError) {
    var position = 0
    try batch.forEachRevision { revision, value throws(StorageError) in
      let compressed: CompressedValue? = batch.compressed?.value(of: revision, from: &position)
      try write(revision, value, compressed: compressed, prefersSpeed: environment.prefersSpeed)
    }
    for (name, value) in batch.metadata {
      let key = NamedKey.metadata(name)
      guard let value else {
        try remove(named: key)
        continue
      }
      try value.withBytes { value throws(StorageError) in try write(named: key, value) }
    }
    if let mark = batch.mark { try write(mark) }
  }

  mutating func write(_ mark: FlushMark) throws(StorageError) {
    switch mark {
    case .set(let first):
      try RevisionKey(first).bytes().withBytes { content throws(StorageError) in
        try write(named: NamedKey.unfinishedFlush, content)
      }
    case .remove: try remove(named: NamedKey.unfinishedFlush)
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
    try RevisionKey(revision).forEachPiece(of: record) { key, piece throws(StorageError) in
      try cursor.put(key, piece, isLast: isLast)
      summary.revisionDigest &+= DigestTerm.of(key: key, piece: piece)
      summary.storedSpace += RecordSpace.bytes(ofValue: piece.count)
    }
  }

  // MARK: Named keys

  mutating func write(named key: [UInt8], _ content: UnsafeRawBufferPointer) throws(StorageError) {
    try key.withBytes { key throws(StorageError) in
      try put(named: key, encoder.encode(content, key: key))
    }
  }

  /// Writes the first key of a new file.
  mutating func writeFormat() throws(StorageError) {
    let format: [UInt8] = codec.format.encoded
    try NamedKey.format.withBytes { key throws(StorageError) in
      try format.withBytes { value throws(StorageError) in try put(named: key, value) }
    }
  }

  /// Returns the index. A file without one gets an empty one.
  mutating func beginIndex() -> IndexEditor {
    if let index { return index }
    let empty = IndexEditor(IndexSummary(), cursor, environment, encoder)
    index = empty
    return empty
  }

  private mutating func put(
    named key: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer
  ) throws(StorageError) {
    if try cursor.find(key) { try subtractNamed() }
    summary.namedSpace += RecordSpace.bytes(ofValue: value.count, under: key)
    summary.namedDigest &+= DigestTerm.of(key: key, digested: value)
    try cursor.put(key, value)
  }

  mutating func remove(named key: [UInt8]) throws(StorageError) {
    guard try key.withBytes(cursor.find) else { return }
    try subtractNamed()
    try cursor.delete()
  }

  private mutating func subtractNamed() throws(StorageError) {
    summary.namedDigest &-= try records.digestTerm().term
    summary.namedSpace -= RecordSpace.bytes(ofValue: cursor.valueBytes, under: cursor.key)
  }

  /// Writes the dictionaries after the first `storedCount`, the rest of the index, and the summary. Returns how many dictionaries there are.
  mutating func finish(dictionariesStored storedCount: Int) throws(StorageError) -> Int {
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
