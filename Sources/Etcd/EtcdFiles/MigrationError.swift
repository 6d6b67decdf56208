import Glibc

/// Why a tool failed. `description` is a message for the operator.
package enum MigrationError: Error, Hashable, Sendable, CustomStringConvertible {
  /// A file is damaged or not of the expected kind.
  case file(path: String, reason: String)
  /// A flag is invalid, or flags contradict each other.
  case flags(String)
  /// The file or directory to be made exists already.
  case exists(String)
  /// The log of a data directory has requests that are not in its store yet.
  case unapplied(count: Int, directory: String)
  /// A system call failed; `code` is its errno.
  case failed(operation: String, code: Int32)

  var isFileMissing: Bool {
    if case .failed(_, ENOENT) = self { true } else { false }
  }

  package var description: String {
    switch self {
    case .file(let path, let reason): "\(path): \(reason)"
    case .flags(let reason): reason
    case .exists(let reason): reason
    case .unapplied(let count, let directory):
      "the log in \(directory) holds \(count) requests that are not in its store yet, and whether "
        + "they count only the cluster can say: start the member and stop it with SIGTERM, or take "
        + "a snapshot of it while it runs"
    case .failed(let operation, let code): "\(operation) failed: \(String(cString: strerror(code)))"
    }
  }
}
