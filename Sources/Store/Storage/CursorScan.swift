import CMartletLMDB
import MartletBase

/// Walks through the records of one LMDB transaction.
struct CursorScan {
  let cursor: OpaquePointer
  /// The path of the file, for errors.
  let path: String

  private struct Position {
    var status: Int32
    var key: MDB_val
    var data = MDB_val()
  }

  /// The value of a metadata key, or nil when there is none.
  func metadata(_ key: String) throws(StorageError) -> [UInt8]? {
    var data = MDB_val()
    let status = withDatabaseValue(RevisionKey.metadataKey(key)) {
      mdb_cursor_get(cursor, &$0, &data, MDB_SET_KEY)
    }
    if status == MDB_NOTFOUND { return nil }
    try StorageError.check(status, during: "reading", path: path)
    return [UInt8](UnsafeRawBufferPointer(start: data.mv_data, count: data.mv_size))
  }

  /// Visits the metadata keys that begin with `prefix`, in ascending order of their bytes.
  func forEachMetadata(prefix: String, _ visit: MetadataVisitor) throws(StorageError) {
    let first = RevisionKey.metadataKey(prefix)
    let start = withDatabaseValue(first) { seek($0) }
    _ = try walk(from: start) { key, data in
      let bytes = UnsafeRawBufferPointer(start: key.mv_data, count: key.mv_size)
      guard bytes.starts(with: first), let name = RevisionKey.metadataName(of: bytes) else {
        return false
      }
      visit(name, UnsafeRawBufferPointer(start: data.mv_data, count: data.mv_size))
      return true
    }
  }

  /// Visits the revisions from `first` on, in ascending order, until `visit` returns false. Returns whether it
  /// never did.
  func forEachRevision(
    from first: ChangeRevision,
    _ visit: RevisionVisitor
  ) throws(StorageError) -> Bool {
    var isDamaged = false
    let start = RevisionKey(first).withValue { seek($0) }
    let isAtEnd = try walk(from: start) { key, data in
      guard let revision = RevisionKey.revision(of: key), let value = RevisionKey.value(of: data)
      else {
        isDamaged = true
        return false
      }
      return visit(revision, value.tombstone, value.bytes)
    }
    if isDamaged { throw .corrupt(path: path, reason: "a record is malformed") }
    return isAtEnd
  }

  /// The first record whose key is not below `key`.
  private func seek(_ key: MDB_val) -> Position {
    var found = Position(status: 0, key: key)
    found.status = mdb_cursor_get(cursor, &found.key, &found.data, MDB_SET_RANGE)
    return found
  }

  private func walk(
    from start: Position,
    _ visit: (_ key: MDB_val, _ data: MDB_val) -> Bool
  ) throws(StorageError) -> Bool {
    var (status, key, data) = (start.status, start.key, start.data)
    while status == 0 {
      guard visit(key, data) else { return false }
      status = mdb_cursor_get(cursor, &key, &data, MDB_NEXT)
    }
    guard status == MDB_NOTFOUND else {
      throw StorageError(lmdb: status, during: "reading", path: path)
    }
    return true
  }
}
