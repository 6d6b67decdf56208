import CMartletLMDB
import MartletBase

extension LMDBEnvironment {
  /// Writes a batch in one transaction, and syncs it if the environment was opened with `syncsCommits`.
  /// Returns LMDB's status; unless that is 0, nothing has changed.
  func commit(_ batch: RevisionBatch) -> Int32 {
    inTransaction { transaction, cursor in
      var writer = RecordWriter(cursor)
      do throws(LMDBStatusError) {
        try batch.forEachRevision { revision, value throws(LMDBStatusError) in
          try writer.write(revision, value)
        }
        for revision in batch.deletions {
          try writer.remove(revision, transaction, database)
        }
        for (key, value) in batch.metadata {
          try writer.write(metadata: key, value, transaction, database)
        }
        return 0
      } catch {
        return error.status
      }
    }
  }

  /// Calls `body` with a transaction and a cursor, and commits if it returns 0. Returns LMDB's status.
  func inTransaction(flags: Int32 = 0, _ body: (OpaquePointer?, OpaquePointer?) -> Int32) -> Int32 {
    var transaction: OpaquePointer?
    var status = mdb_txn_begin(handle, nil, UInt32(flags), &transaction)
    guard status == 0 else { return status }
    var cursor: OpaquePointer?
    status = mdb_cursor_open(transaction, database, &cursor)
    if status == 0 {
      status = body(transaction, cursor)
      mdb_cursor_close(cursor)
    }
    guard status == 0 else {
      mdb_txn_abort(transaction)
      return status
    }
    return mdb_txn_commit(transaction)
  }
}

/// An LMDB status other than success, thrown so that the transaction is aborted.
struct LMDBStatusError: Error {
  let status: Int32

  static func check(_ status: Int32) throws(LMDBStatusError) {
    if status != 0 { throw LMDBStatusError(status: status) }
  }
}

/// Writes records through a cursor of a write transaction.
struct RecordWriter {
  private let cursor: OpaquePointer?
  /// Revisions above this one go to the end of the database without a search.
  private var last: ChangeRevision?
  private var knowsLast = false

  init(_ cursor: OpaquePointer?) {
    self.cursor = cursor
  }

  @inline(__always)
  mutating func write(_ revision: ChangeRevision, _ value: RevisionValue) throws(LMDBStatusError) {
    if !knowsLast { try findLast() }
    let isNew = last.map { $0 < revision } ?? true
    var data = MDB_val(mv_size: value.bytes.count + 1, mv_data: nil)
    let flags = UInt32(MDB_RESERVE) | (isNew ? UInt32(MDB_APPEND) : 0)
    let status = RevisionKey(revision).withValue { mdb_cursor_put(cursor, &$0, &data, flags) }
    guard status == 0, let target = data.mv_data else { throw LMDBStatusError(status: status) }
    target.storeBytes(of: value.tombstone ? 1 : 0, as: UInt8.self)
    if let source = value.bytes.baseAddress {
      (target + 1).copyMemory(from: source, byteCount: value.bytes.count)
    }
    if isNew { last = revision }
  }

  private mutating func findLast() throws(LMDBStatusError) {
    var key = MDB_val()
    var data = MDB_val()
    let status = mdb_cursor_get(cursor, &key, &data, MDB_LAST)
    if status != MDB_NOTFOUND { try LMDBStatusError.check(status) }
    last = status == 0 ? RevisionKey.revision(of: key) : nil
    knowsLast = true
  }

  mutating func remove(
    _ revision: ChangeRevision,
    _ transaction: OpaquePointer?,
    _ database: MDB_dbi
  ) throws(LMDBStatusError) {
    let status = RevisionKey(revision).withValue { mdb_del(transaction, database, &$0, nil) }
    if status != MDB_NOTFOUND { try LMDBStatusError.check(status) }
  }

  func write(
    metadata key: String,
    _ value: [UInt8]?,
    _ transaction: OpaquePointer?,
    _ database: MDB_dbi
  ) throws(LMDBStatusError) {
    guard let value else {
      let status = withDatabaseValue(RevisionKey.metadataKey(key)) {
        mdb_del(transaction, database, &$0, nil)
      }
      if status != MDB_NOTFOUND { try LMDBStatusError.check(status) }
      return
    }
    try LMDBStatusError.check(
      withDatabaseValue(RevisionKey.metadataKey(key)) { key in
        withDatabaseValue(value) { value in mdb_put(transaction, database, &key, &value, 0) }
      }
    )
  }
}
