import MartletBoltFile
package import MartletFiles

/// Why a tool failed. `description` is a message for the operator.
package enum MigrationError: Error, FileErrorWrapper, Hashable, Sendable, CustomStringConvertible {
  /// A file is damaged or not of the expected kind.
  case file(path: String, reason: String)
  /// The files are sound, but their content cannot be converted. The text has the remedy.
  case unconvertible(String)
  /// A flag is invalid, or flags contradict each other.
  case flags(String)
  /// The file or directory to be made exists already.
  case exists(String)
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
    case .unconvertible(let reason): reason
    case .flags(let reason): reason
    case .exists(let reason): reason
    case .failed(let error): error.description
    }
  }
}
