import CMartletGuardedLMDB
import MartletBase

/// A verified change as its record holds it.
struct StoredChange {
  let revision: ChangeRevision
  let header: RecordHeader
  /// The encoded pair, or its frame if the header names a dictionary.
  let body: UnsafeRawBufferPointer
}

/// Reads and verifies the records of one LMDB transaction. Bytes that it returns are valid until its next
/// call. One thread at a time may use it.
final class RecordCursor {
  /// How much of the file the kernel maps at a page fault.
  private static let faultBytes = 64 << 10

  let cursor: LMDBCursor
  /// The length of the longest content so far, to which the buffers have grown.
  private(set) var contentBytesMax = 0
  private let codec: RecordCodec
  private let decoder: RecordDecoder
  private var stored = ByteWriter()
  /// The digest of the records that `checkAllKeys` has had read so far; nil at other times.
  private var scannedDigest: UInt64?

  init(_ cursor: LMDBCursor, _ codec: RecordCodec) {
    self.cursor = cursor
    self.codec = codec
    decoder = RecordDecoder(codec)
  }

  // MARK: Named keys

  /// The content under a `NamedKey`, or nil when there is none.
  func content(of key: [UInt8]) throws(StorageError) -> [UInt8]? {
    guard try key.withBytes(cursor.find) else { return nil }
    return [UInt8](try readNamed())
  }

  /// Visits the metadata from the name `first` on, in ascending order of the names' bytes, until `visit` returns false.
  /// Returns whether it never did.
  @discardableResult
  func forEachMetadata(
    from first: String,
    _ visit: (_ name: String, _ value: UnsafeRawBufferPointer) throws(StorageError) -> Bool
  ) throws(StorageError) -> Bool {
    var isFound = try NamedKey.metadata(first).withBytes(cursor.seek)
    while isFound, let name = NamedKey.metadataName(of: cursor.key) {
      guard try visit(name, readNamed()) else { return false }
      isFound = try cursor.move(MDB_NEXT)
    }
    return true
  }

  func forEachMetadata(prefix: String, _ visit: MetadataVisitor) throws(StorageError) {
    try forEachMetadata(from: prefix) { name, value in
      guard name.utf8.starts(with: prefix.utf8) else { return false }
      visit(name, value)
      return true
    }
  }

  private func readNamed() throws(StorageError) -> UnsafeRawBufferPointer {
    try readValue()
    guard let content = decoder.decode(named: stored.bytes, key: cursor.key) else {
      let name = String(decoding: cursor.key, as: UTF8.self)
      throw damaged("the record \(name.debugDescription) has a wrong checksum")
    }
    return content
  }

  /// The summary, which must not be older than the commit `sequenceMin`.
  func summary(sequenceMin: UInt64 = 0) throws(StorageError) -> StoreSummary {
    guard try NamedKey.summary.withBytes(cursor.find),
      let summary = StoreSummary(decoding: try readNamed())
    else { throw damaged("its summary is missing") }
    guard summary.sequence >= sequenceMin else { throw damaged("it has lost its last commit") }
    return summary
  }

  /// See `RevisionStorage.unfinishedFlush`.
  func unfinishedFlush() throws(StorageError) -> ChangeRevision? {
    guard let content = try content(of: NamedKey.unfinishedFlush) else { return nil }
    guard let first = content.withUnsafeBytes(RevisionKey.revision(of:)), first.main > 0 else {
      throw damaged("the mark of an unfinished flush is malformed")
    }
    return first
  }

  // MARK: Revisions

  @inline(__always)
  func change(of revision: ChangeRevision) throws(StorageError) -> StoredChange? {
    let isFound = try RevisionKey(revision).withBytes { key throws(StorageError) in
      try cursor.find(key)
    }
    return isFound ? try read(revision) : nil
  }

  /// The change in a record that `RecordFetcher` has copied; nil if it is incomplete or damaged, or cannot be verified.
  func verify(_ record: UnsafeRawBufferPointer, of revision: ChangeRevision) -> StoredChange? {
    guard let (header, headerBytes) = RecordHeader.decode(record, for: revision),
      record.count == headerBytes + header.bodyBytes + codec.sealBytes,
      let body = try? RevisionKey(revision).withBytes({
        decoder.open(record, headerBytes: headerBytes, key: $0)
      })
    else { return nil }
    return StoredChange(revision: revision, header: header, body: body)
  }

  /// Decompresses the change that was read last, if it is compressed.
  @inline(__always)
  func value(of change: StoredChange) throws(StorageError) -> RevisionValue {
    var content: UnsafeRawBufferPointer? = change.body
    if let number = change.header.dictionary {
      content = decoder.decompress(change.body, to: change.header.contentBytes, dictionary: number)
    }
    guard let content else { throw damaged("revision \(change.revision) has a wrong checksum") }
    contentBytesMax = max(contentBytesMax, content.count)
    return RevisionValue(bytes: content, tombstone: change.header.isTombstone)
  }

  /// The first revision that is not below `first`. Its record is not verified.
  func revision(
    from first: ChangeRevision,
    _ lists: inout DeletionLists
  ) throws(StorageError) -> ChangeRevision? {
    guard try RevisionKey(first).withBytes(cursor.seek) else { return nil }
    while try lists.hides(key: cursor.key) {
      guard try cursor.move(MDB_NEXT) else { return nil }
    }
    guard let revision = RevisionKey.revision(of: cursor.key), revision >= first else {
      throw damaged("a key is malformed or out of order")
    }
    return revision
  }

  /// Visits the changes from `first` on, in ascending order, until `visit` returns false. Returns whether it never did.
  /// `summary` is the transaction's. A gap is damage unless deletions explain it.
  func forEachChange(
    from first: ChangeRevision,
    _ summary: StoreSummary,
    _ prefetcher: PagePrefetcher,
    _ visit: (StoredChange) throws(StorageError) -> Bool
  ) throws(StorageError) -> Bool {
    var reached: ChangeRevision?
    func require(_ revision: ChangeRevision) throws(StorageError) {
      guard summary.lacks(revision, from: first, reached: reached) else { return }
      throw damaged("revision \(revision) is missing")
    }
    var lists = DeletionLists(beside: cursor, codec, summary)
    var isFound = try RevisionKey(first).withBytes(cursor.seek)
    while isFound {
      if try lists.hides(key: cursor.key) {
        isFound = try cursor.move(MDB_NEXT)
        continue
      }
      guard let revision = RevisionKey.revision(of: cursor.key), revision >= first,
        reached.map({ $0 < revision }) ?? true
      else { throw damaged("a key is malformed or out of order") }
      prefetcher.willScan(revision, valueBytes: cursor.valueBytes)
      let change = try read(revision)
      try require(change.header.predecessor)
      reached = revision
      guard try visit(change) else { return false }
      isFound = try cursor.move(MDB_NEXT)
    }
    try require(summary.lastWritten)
    return true
  }

  /// Reads the record at the cursor's position, and leaves the cursor at its last piece.
  @inline(__always)
  private func read(_ revision: ChangeRevision) throws(StorageError) -> StoredChange {
    try readValue()
    guard let (header, headerBytes) = RecordHeader.decode(stored.bytes, for: revision) else {
      throw damaged("revision \(revision) is malformed")
    }
    digestPiece(from: 0)
    let total = headerBytes + header.bodyBytes + codec.sealBytes
    while stored.count < total, try cursor.move(MDB_NEXT), cursor.key.count > RevisionKey.byteCount
    {
      let start = stored.count
      try cursor.appendValue(to: &stored)
      digestPiece(from: start)
    }
    let body = try RevisionKey(revision).withBytes { key in
      stored.count == total ? decoder.open(stored.bytes, headerBytes: headerBytes, key: key) : nil
    }
    guard let body else { throw damaged("revision \(revision) has a wrong checksum") }
    return StoredChange(revision: revision, header: header, body: body)
  }

  @inline(__always)
  private func readValue() throws(StorageError) {
    stored.removeAll()
    try cursor.appendValue(to: &stored)
    contentBytesMax = max(contentBytesMax, stored.count)
  }

  // MARK: Digests

  /// Adds the key at the cursor's position, whose value is in `stored` from `start` on, to `scannedDigest`.
  @inline(__always)
  private func digestPiece(from start: Int) {
    guard let digest = scannedDigest else { return }
    let piece = UnsafeRawBufferPointer(rebasing: stored.bytes[start...])
    scannedDigest = digest &+ DigestTerm.of(key: cursor.key, piece: piece)
  }

  /// The digest term of the key at the cursor's position, and the part of its value that is
  /// digested.
  func digestTerm() throws(StorageError) -> (term: UInt64, digested: UnsafeRawBufferPointer) {
    stored.removeAll()
    let count = StoreSummary.digestedBytes(of: cursor.valueBytes, under: cursor.key)
    try cursor.appendValue(bytesMax: count, to: &stored)
    return (DigestTerm.of(key: cursor.key, digested: stored.bytes), stored.bytes)
  }

  /// Verifies that the named keys are exactly those that were written, with their last values. The index has its own check.
  /// Returns their space.
  @discardableResult
  func checkNamedKeys(_ summary: StoreSummary) throws(StorageError) -> Int {
    var digest: UInt64 = 0
    var space: Int = 0
    var isFound = try cursor.move(MDB_FIRST)
    while isFound, !RevisionKey.isInRange(cursor.key), !NamedKey.isIndexBlock(cursor.key) {
      if !cursor.key.elementsEqual(NamedKey.summary) { digest &+= try digestTerm().term }
      space += RecordSpace.bytes(ofValue: cursor.valueBytes, under: cursor.key)
      isFound = try cursor.move(MDB_NEXT)
    }
    guard digest == summary.namedDigest else { throw damaged("metadata is missing or outdated") }
    return space
  }

  /// Verifies the same for all keys. It reads only the beginning of each revision, and tells `didRead` about how many bytes
  /// that made resident.
  ///
  /// `scan` either calls `forEachChange` from `.first` and returns its result, or reads nothing and returns nil. The
  /// records that it reads are not read again.
  func checkAllKeys(
    _ summary: StoreSummary,
    sharing scan: () throws(StorageError) -> Bool?,
    didRead: (Int) throws(StorageError) -> Void
  ) throws(StorageError) {
    scannedDigest = 0
    defer { scannedDigest = nil }
    var isFound: Bool
    switch try scan() {
    case nil: isFound = try RevisionKey(.first).withBytes(cursor.seek)
    case true?: isFound = false
    // The cursor is at the last piece of the last record that was read.
    case false?: isFound = try cursor.move(MDB_NEXT)
    }
    var digest = scannedDigest ?? 0
    var lists = DeletionLists(beside: cursor, codec, summary)
    var reached = ChangeRevision.first
    while isFound {
      // Swapped leaves leave the digest as it is, but make a scan that continues with a search skip records.
      guard let revision = RevisionKey.revision(ofPiece: cursor.key), revision >= reached else {
        throw damaged("a key is malformed or out of order")
      }
      reached = revision
      if try !lists.hides(revision) { digest &+= try digestTerm().term }
      try didRead(RevisionKey.byteCount + min(cursor.valueBytes, Self.faultBytes))
      isFound = try cursor.move(MDB_NEXT)
    }
    guard digest == summary.revisionDigest else {
      throw damaged("its revisions are not those that were written")
    }
    try checkNamedKeys(summary)
  }

  private func damaged(_ reason: String) -> StorageError {
    .corrupt(path: codec.path, reason: reason)
  }
}
