import CMartletLMDB
import Glibc
package import MartletBase
import Synchronization

/// Who an export is for, which decides how much space it may retain.
package enum ExportPurpose: Sendable {
  case backup
  case member
}

/// Everything that a store has committed at one moment, metadata and revisions: as a stream of records for another
/// member, which parses it with `RecordParser`, or one by one.
///
/// It is a read transaction: commits continue and are not part of it, and neither a defragmentation nor an
/// install disturbs it. Until it ends, LMDB reuses no page that was in use when it began, so the file grows
/// by at most what commits write meanwhile. When the store has to open its file anew, because the file has
/// outgrown the map or a header could not be written, it does not wait for the export but cancels it. It also cancels it
/// when a commit finds no space on the disk, and when the file has grown too much on its account.
package final class LMDBExport: Sendable {
  /// Upper bound for the length of the stream: the size of the pages that hold the records.
  package let bytesMax: Int
  private let storage: LMDBStorage
  private let source: Mutex<ExportCursor?>
  private let hasEnded = Atomic<Bool>(false)
  fileprivate let purpose: ExportPurpose
  /// The environment that is read, and the disk space of the store's file when the export began.
  fileprivate let environment: ObjectIdentifier
  fileprivate let bytesAllocatedAtStart: Int

  /// The smallest buffer that `next` accepts, in bytes.
  package static let bufferBytesMin = RecordStream.headBytes + RecordStream.keyBytesMax

  /// Begins an export of what `storage` has committed at this moment.
  package init(of storage: LMDBStorage, for purpose: ExportPurpose = .backup) throws(StorageError) {
    let cursor = try ExportCursor(storage)
    self.storage = storage
    self.purpose = purpose
    environment = ObjectIdentifier(cursor.environment)
    bytesAllocatedAtStart = storage.bytesAllocated
    bytesMax = cursor.bytesMax
    source = Mutex(cursor)
    storage.exports.withLock { $0.append(self) }
  }

  /// Whether the transaction has ended, so that reading throws `cancelled`. Never waits for a read in progress.
  package var isCancelled: Bool { hasEnded.load(ordering: .relaxed) }

  /// The exported value of a metadata key, or nil when there is none.
  package func metadata(_ key: String) throws(StorageError) -> [UInt8]? {
    try source.withLock { source throws(StorageError) in
      guard let cursor = source else { throw .cancelled }
      return try cursor.scan { scan throws(StorageError) in try scan.metadata(key) }
    }
  }

  /// Visits the exported metadata keys that begin with `prefix`, in ascending order.
  package func forEachMetadata(
    prefix: String,
    _ visit: MetadataVisitor
  ) throws(StorageError) {
    try source.withLock { source throws(StorageError) in
      guard let cursor = source else { throw .cancelled }
      try cursor.scan { scan throws(StorageError) in
        try scan.forEachMetadata(prefix: prefix, visit)
      }
    }
  }

  /// Visits the exported revisions from `first` on, in ascending order, until `visit` returns false. Returns whether
  /// it never did. Visit a few thousand at a time: commits may have to wait for it.
  package func forEachRevision(
    from first: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    try source.withLock { source throws(StorageError) in
      guard source != nil else { throw .cancelled }
      return try source?.forEachRevision(from: first, visit) ?? true
    }
  }

  /// Writes the next bytes of the stream into `buffer` and returns how many they are, 0 at the end.
  package func next(into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
    precondition(buffer.count >= Self.bufferBytesMin, "no room for a record's head")
    return try source.withLock { source throws(StorageError) in
      guard source != nil else { throw .cancelled }
      return try source?.fill(buffer) ?? 0
    }
  }

  /// Ends the transaction. Whoever made the export must call this. Later calls of other methods throw
  /// `cancelled`.
  package func end() {
    storage.exports.withLock { exports in exports.removeAll { $0 === self } }
    cancel()
  }

  /// Ends the transaction but leaves the export in the storage's list, which the storage clears itself.
  func cancel() {
    hasEnded.store(true, ordering: .relaxed)
    source.withLock { source in
      source?.close()
      source = nil
    }
  }
}

extension LMDBStorage {
  /// How many exports have not ended. Any thread may ask.
  package var exportCount: Int { exports.withLock { $0.count } }

  package func cancelExports(for purpose: ExportPurpose, retainingOver bytesMax: Int) {
    let allocated = bytesAllocated
    guard allocated - bytesInUse > bytesMax else { return }
    // An export of a file that has been replaced keeps no pages of the current one.
    let environment = current.withLock { current -> ObjectIdentifier? in
      if case .open(let environment) = current { ObjectIdentifier(environment) } else { nil }
    }
    let excessive = exports.withLock { exports in
      exports.filter {
        $0.purpose == purpose && $0.environment == environment
          && allocated > $0.bytesAllocatedAtStart
      }
    }
    for export in excessive { export.end() }
  }

  /// Ends the transactions of all exports.
  func cancelExports() {
    exports.withLock { exports in
      for export in exports { export.cancel() }
      exports = []
    }
  }
}

/// The read transaction of an export, and the position that it has reached.
private struct ExportCursor: @unchecked Sendable {
  // Safe to share: it is used only while the export's lock is held.
  let bytesMax: Int
  let environment: LMDBEnvironment
  private let path: String
  private let transaction: OpaquePointer
  private let cursor: OpaquePointer
  /// What remains to be written of the current record's value. It lies in LMDB's map.
  private var rest = UnsafeRawBufferPointer(start: nil, count: 0)
  private var isAtEnd = false
  /// How many bytes were read since the resident pages were last dropped.
  private var residentBytes = 0

  init(_ storage: LMDBStorage) throws(StorageError) {
    let (environment, _) = try storage.use()
    var transaction: OpaquePointer?
    var status = mdb_txn_begin(environment.handle, nil, UInt32(MDB_RDONLY), &transaction)
    var cursor: OpaquePointer?
    if status == 0 { status = mdb_cursor_open(transaction, environment.database, &cursor) }
    guard status == 0, let transaction, let cursor else {
      if let transaction { mdb_txn_abort(transaction) }
      environment.uses.subtract(1, ordering: .releasing)
      throw StorageError(lmdb: status, during: "exporting", path: storage.path)
    }
    var statistics = MDB_stat()
    mdb_stat(transaction, environment.database, &statistics)
    bytesMax = environment.bytes(of: statistics)
    self.environment = environment
    self.transaction = transaction
    self.cursor = cursor
    path = storage.path
    environment.advise(Int32(MADV_SEQUENTIAL))
  }

  func close() {
    environment.advise(Int32(MADV_RANDOM))
    environment.dropResidentPages()
    mdb_cursor_close(cursor)
    mdb_txn_abort(transaction)
    environment.uses.subtract(1, ordering: .releasing)
  }

  /// Calls `body` with a cursor of its own, which leaves the position in the stream as it is.
  func scan<Result>(
    _ body: (CursorScan) throws(StorageError) -> Result
  ) throws(StorageError) -> Result {
    var cursor: OpaquePointer?
    let status = mdb_cursor_open(transaction, environment.database, &cursor)
    guard status == 0, let cursor else {
      throw StorageError(lmdb: status, during: "exporting", path: path)
    }
    defer { mdb_cursor_close(cursor) }
    return try body(CursorScan(cursor: cursor, path: path))
  }

  mutating func forEachRevision(
    from first: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    var bytesSeen = 0
    let isAtEnd = try scan { scan throws(StorageError) in
      try scan.forEachRevision(from: first) { revision, isTombstone, bytes in
        bytesSeen += bytes.count
        return visit(revision, isTombstone, bytes)
      }
    }
    noteRead(bytesSeen)
    return isAtEnd
  }

  /// Gives back the memory of the pages that were read, after some of them.
  private mutating func noteRead(_ count: Int) {
    residentBytes += count
    guard residentBytes > LMDBStorage.scanResidentBytesMax else { return }
    environment.dropResidentPages()
    residentBytes = 0
  }

  mutating func fill(_ buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
    var count = 0
    repeat {
      if rest.isEmpty {
        guard buffer.count - count >= LMDBExport.bufferBytesMin,
          let head = try nextHead(UnsafeMutableRawBufferPointer(rebasing: buffer[count...]))
        else { break }
        count += head
      }
      let length = min(rest.count, buffer.count - count)
      UnsafeMutableRawBufferPointer(rebasing: buffer[count...])
        .copyMemory(from: UnsafeRawBufferPointer(rebasing: rest.prefix(length)))
      rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(length))
      count += length
    } while rest.isEmpty
    noteRead(count)
    return count
  }

  /// Moves to the next record and writes its head and key. Returns how many bytes these have, or nil at the
  /// end.
  private mutating func nextHead(
    _ buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageError) -> Int? {
    guard !isAtEnd else { return nil }
    var key = MDB_val()
    var data = MDB_val()
    let status = mdb_cursor_get(cursor, &key, &data, MDB_NEXT)
    if status == MDB_NOTFOUND {
      isAtEnd = true
      return nil
    }
    try StorageError.check(status, during: "exporting", path: path)
    guard key.mv_size <= RecordStream.keyBytesMax, data.mv_size <= RecordStream.valueBytesMax else {
      throw .corrupt(path: path, reason: "a record is malformed")
    }
    buffer[0] = UInt8(key.mv_size)
    buffer.storeBytes(of: UInt32(data.mv_size).littleEndian, toByteOffset: 1, as: UInt32.self)
    let keyBytes = UnsafeRawBufferPointer(start: key.mv_data, count: key.mv_size)
    UnsafeMutableRawBufferPointer(rebasing: buffer[RecordStream.headBytes...])
      .copyMemory(from: keyBytes)
    rest = UnsafeRawBufferPointer(start: data.mv_data, count: data.mv_size)
    return RecordStream.headBytes + key.mv_size
  }
}
