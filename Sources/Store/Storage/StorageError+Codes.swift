import CMartletGuardedLMDB
import Glibc
package import MartletFiles

extension StorageError: FileErrorWrapper {
  package init(_ error: FileError) {
    self.init(errno: error.code, during: "\(error.operation.rawValue) \(error.path)")
  }

  /// Translates a status of LMDB.
  init(lmdb status: Int32, during operation: String, path: String) {
    let reason = String(cString: mdb_strerror(status))
    switch status {
    case ENOSPC, EDQUOT, EFBIG:
      self = .diskFull(during: operation)
    // Only appends can fail with `MDB_KEYEXIST`, when the last page contradicts what was written to it. `MDB_BAD_TXN`
    // follows another of these errors in the same transaction. No other process writes the file, so `MDB_MAP_RESIZED` comes from a
    // damaged header.
    case MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_CURSOR_FULL, MDB_INCOMPATIBLE, MDB_KEYEXIST,
      MDB_BAD_TXN, MDB_MAP_RESIZED:
      self = .corrupt(path: path, reason: reason)
    case MARTLET_MDB_FAULT:
      self = .corrupt(path: path, reason: "a page is malformed or cannot be read")
    case MDB_INVALID, MDB_VERSION_MISMATCH:
      self = .notAStore(path: path, reason: reason)
    case MDB_READERS_FULL:
      self = .readersExhausted
    default:
      self = .io(during: operation, code: status, reason: reason)
    }
  }

  /// Another version would report sound files as damaged.
  package static func checkLibrary() throws(StorageError) {
    guard martlet_mdb_is_supported() == 0 else { return }
    throw .libraryUnsupported(version: String(cString: mdb_version(nil, nil, nil)))
  }

  /// Throws unless LMDB's status is success.
  static func check(_ status: Int32, during operation: String, path: String) throws(StorageError) {
    guard status == 0 else { throw StorageError(lmdb: status, during: operation, path: path) }
  }

  /// Translates the status of an LMDB operation that writes. LMDB reports EIO after a partial write even if
  /// the cause is a full disk, so the free space of the file system is checked.
  init(writing status: Int32, during operation: String, path: String) {
    if status == EIO, FileUtilities.isFull(at: path) {
      self = .diskFull(during: operation)
    } else {
      self.init(lmdb: status, during: operation, path: path)
    }
  }

  /// Translates an errno.
  init(errno code: Int32, during operation: String) {
    switch code {
    case ENOSPC, EDQUOT, EFBIG: self = .diskFull(during: operation)
    default:
      self = .io(during: operation, code: code, reason: String(cString: strerror(code)))
    }
  }
}
