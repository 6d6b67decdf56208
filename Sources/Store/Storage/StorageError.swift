import CMartletGuardedLMDB
import Glibc

/// Why an operation of the revision store failed.
///
/// None of these errors leaves half a batch behind: a commit that threw can be tried again.
package enum StorageError: Error, Hashable, Sendable, CustomStringConvertible {
  /// No space (or quota) left where the file lies. Recoverable: try again when there is space.
  case diskFull(during: String)
  /// The system refused an operation; `code` is an errno or a code of LMDB.
  case io(during: String, code: Int32, reason: String)
  /// The file is a store, but its content contradicts itself.
  case corrupt(path: String, reason: String)
  /// The file is not a store of Martlet.
  case notAStore(path: String, reason: String)
  /// The file must be converted before it is opened.
  case formatOlder(path: String, found: UInt32)
  /// A newer version of Martlet wrote the file.
  case formatNewer(path: String, found: UInt32, supported: UInt32)
  /// The process has loaded a version of LMDB that may not read or write the files of other processes.
  case libraryUnsupported(version: String)
  /// The file is intact, but encrypted with a key that was not given.
  case keyRequired(path: String)
  /// Another process, or another object in this one, has the store open.
  case inUse(path: String)
  /// There were more readers at the same time than `LMDBStorage.Options.readersMax`.
  case readersExhausted
  /// The caller or the store cancelled the operation.
  case cancelled

  /// A read that must not wait for the disk would have to.
  package static var notResident: StorageError {
    .io(during: "reading", code: EWOULDBLOCK, reason: "the record is not in memory")
  }

  /// Whether the error may pass by itself, because the system lacked a resource. As far as is known, the data
  /// is intact then.
  package var mayPass: Bool {
    switch self {
    case .diskFull, .readersExhausted: true
    // Codes of LMDB are negative. The only one that may be transient is `MDB_PANIC`: a header could
    // not be written, after which the file is reopened.
    case .io(_, let code, _): (code > 0 && code != EINVAL && code != EBADF) || code == MDB_PANIC
    case .corrupt, .notAStore, .formatOlder, .formatNewer, .libraryUnsupported, .keyRequired,
      .inUse, .cancelled:
      false
    }
  }

  /// Whether a file that was a member's store has lost or changed content.
  package var isDamage: Bool {
    switch self {
    case .corrupt, .notAStore: true
    case .diskFull, .io, .formatOlder, .formatNewer, .libraryUnsupported, .keyRequired, .inUse,
      .readersExhausted,
      .cancelled:
      false
    }
  }

  package var description: String {
    switch self {
    case .diskFull(let operation):
      "storage: no space left on device (while \(operation))"
    case .io(let operation, let code, let reason):
      "storage: \(operation) failed: \(reason) (\(code))"
    case .corrupt(let path, let reason):
      "storage: \(path) is damaged: \(reason)"
    case .notAStore(let path, let reason):
      "storage: \(path) is not a Martlet store: \(reason)"
    case .formatOlder(let path, let found):
      "storage: \(path) has format \(found), and must be converted first"
    case .formatNewer(let path, let found, let supported):
      "storage: \(path) has format \(found), but this release supports only up to \(supported)"
    case .libraryUnsupported(let version):
      "storage: the system's library is \(version), but Martlet needs LMDB 0.9.24 or a later release of 0.9"
    case .keyRequired(let path):
      "storage: \(path) is encrypted, and its data key (member/DATA-KEY) is missing or another one"
    case .inUse(let path):
      "storage: \(path) is already open, possibly in another process"
    case .readersExhausted:
      "storage: too many concurrent readers"
    case .cancelled:
      "storage: cancelled"
    }
  }
}
