import CMartletGuardedLMDB
import MartletBase
import Synchronization

/// A read transaction of LMDB, with the cursor that verifies its records. One thread at a time may use it.
final class LMDBSnapshot {
  /// How many bytes a scan reads before it drops the pages that it made resident.
  private let residentBytesMax: Int

  let records: RecordCursor
  let prefetcher: PagePrefetcher
  let environment: LMDBEnvironment
  private let transaction: OpaquePointer?
  /// The commit that the transaction must at least see.
  private var sequenceMin: UInt64
  private var residentBytes = 0
  /// Kept between the calls of `revision(from:)`.
  private var lists: (version: Int, lists: DeletionLists)?

  init(of environment: LMDBEnvironment, path: String) throws(StorageError) {
    sequenceMin = environment.codec.sequence.load(ordering: .acquiring)
    var begun: OpaquePointer?
    let status = martlet_mdb_txn_begin(environment.handle, UInt32(MDB_RDONLY), &begun)
    try StorageError.check(status, during: "reading", path: path)
    do throws(StorageError) {
      let cursor = try LMDBCursor(begun, environment.database, path: path)
      records = RecordCursor(cursor, environment.codec)
    } catch {
      mdb_txn_abort(begun)
      throw error
    }
    prefetcher = PagePrefetcher(environment, begun)
    self.environment = environment
    residentBytesMax = environment.memory.scanResidentBytesMax
    transaction = begun
  }

  /// Must be called once, before the environment is closed.
  func close() {
    dropResidentPages()
    records.cursor.close()
    atomicMemoryFence(ordering: .releasing)  // as in `reset`
    mdb_txn_abort(transaction)
  }

  /// Releases the snapshot, but keeps the transaction for `renew`, which is much cheaper than beginning another.
  @inline(__always)
  func reset() {
    // LMDB frees the reader's slot with a plain store, which on Arm may overtake the reads of its pages.
    atomicMemoryFence(ordering: .releasing)
    mdb_txn_reset(transaction)
  }

  /// Takes a new snapshot after `reset`. Returns false if that failed; only `close` may follow then.
  @inline(__always)
  func renew() -> Bool {
    prefetcher.forgetSnapshot()
    sequenceMin = environment.codec.sequence.load(ordering: .acquiring)
    return martlet_mdb_txn_renew(transaction) == 0
      && mdb_cursor_renew(transaction, records.cursor.handle) == 0
  }

  /// Changes with every commit.
  @inline(__always)
  var version: Int { mdb_txn_id(transaction) }

  /// The size of the pages that hold the records, in bytes.
  var bytesOccupied: Int {
    var statistics = MDB_stat()
    mdb_stat(transaction, environment.database, &statistics)
    return environment.bytes(of: statistics)
  }

  func summary() throws(StorageError) -> StoreSummary {
    try records.summary(sequenceMin: sequenceMin)
  }

  /// The first revision that is not below `first`. Its record is not verified.
  func revision(from first: ChangeRevision) throws(StorageError) -> ChangeRevision? {
    var current =
      if let lists, lists.version == version { lists.lists } else {
        DeletionLists(beside: records.cursor, environment.codec, try summary())
      }
    defer { lists = (version, current) }
    return try records.revision(from: first, &current)
  }

  /// Visits the revisions from `first` on, in ascending order, until `visit` returns false. Returns whether it never did.
  func forEachRevision(
    from first: ChangeRevision,
    _ visit: (ChangeRevision, RevisionValue) throws(StorageError) -> Bool
  ) throws(StorageError) -> Bool {
    try forEachChange(from: first) { change throws(StorageError) in
      try visit(change.revision, records.value(of: change))
    }
  }

  /// Visits the stored changes from `first` on, without decompression, until `visit` returns false. Returns whether it
  /// never did.
  func forEachChange(
    from first: ChangeRevision,
    _ visit: (StoredChange) throws(StorageError) -> Bool
  ) throws(StorageError) -> Bool {
    try records.forEachChange(from: first, summary(), prefetcher) { change throws(StorageError) in
      noteRead(change.body.count)
      return try visit(change)
    }
  }

  /// Verifies that no record is missing, outdated or back after its deletion.
  func checkAllKeys(isCancelled: () -> Bool = { false }) throws(StorageError) {
    let summary: StoreSummary = try summary()
    func noScan() throws(StorageError) -> Bool? { nil }
    try records.checkAllKeys(summary, sharing: noScan) { bytes throws(StorageError) in
      if isCancelled() { throw .cancelled }
      noteRead(bytes)
    }
  }

  /// Does `forEachRevision` from the first one and `checkAllKeys` in one pass over the file.
  func forEachRevisionCheckingAllKeys(
    _ visit: (ChangeRevision, RevisionValue) throws(StorageError) -> Bool
  ) throws(StorageError) -> Bool {
    let summary: StoreSummary = try summary()
    var isAtEnd = false
    func scan() throws(StorageError) -> Bool? {
      isAtEnd = try forEachRevision(from: .first, visit)
      return isAtEnd
    }
    try records.checkAllKeys(summary, sharing: scan) { bytes throws(StorageError) in noteRead(bytes)
    }
    return isAtEnd
  }

  func noteRead(_ bytes: Int) {
    residentBytes += bytes
    if residentBytes > residentBytesMax { dropResidentPages() }
  }

  /// Gives back the memory of the pages that scans have read.
  func dropResidentPages() {
    guard residentBytes > 0 else { return }
    environment.dropResidentPages()
    residentBytes = 0
  }
}
