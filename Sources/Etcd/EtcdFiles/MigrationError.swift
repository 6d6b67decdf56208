import MartletBoltFile
package import MartletFiles

/// Why a tool failed. `description` is a message for the operator.
package enum MigrationError: Error, FileErrorWrapper, Hashable, Sendable, CustomStringConvertible {
  /// A file is damaged or not of the expected kind.
  case file(path: String, reason: String)
  /// A flag is invalid, or flags contradict each other.
  case flags(String)
  /// The file or directory to be made exists already.
  case exists(String)
  /// The log of a data directory has requests that are not in its store yet.
  case unapplied(count: Int, directory: String)
  case failed(FileError)

  package init(_ error: FileError) { self = .failed(error) }

  /// A metadata record of a Martlet store is damaged.
  static func undecodable(_ subject: String, in path: String) -> MigrationError {
    .file(path: path, reason: "damaged: the record of \(subject) cannot be decoded")
  }

  /// Runs `body`, and reports a `BoltError` as a problem of the file at `path`.
  package static func readingBolt<Value>(
    at path: String,
    _ body: () throws -> Value
  ) throws -> Value {
    do {
      return try body()
    } catch let error as BoltError {
      throw file(path: path, reason: error.description)
    }
  }

  package var description: String {
    switch self {
    case .file(let path, let reason): "\(path): \(reason)"
    case .flags(let reason): reason
    case .exists(let reason): reason
    case .unapplied(let count, let directory):
      "the log in \(directory) has \(count) requests that are not in the store yet, and only the "
        + "cluster can tell whether they are committed: take a snapshot while the member is running, or "
        + "start it and stop it with SIGTERM while there are no writes. Without a quorum, run "
        + "`martletutl recover` on a copy of the directory, and start that copy in isolation"
    case .failed(let error): error.description
    }
  }
}
