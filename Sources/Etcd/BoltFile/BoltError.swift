package import MartletFiles

/// Why a bbolt file could not be read or written.
package enum BoltError: Error, FileErrorWrapper, Hashable, Sendable, CustomStringConvertible {
  case failed(FileError)
  /// The file is not a bbolt file, or has a format version that is not supported.
  case notBolt(reason: String)
  /// The content is inconsistent. `page` is the number of the page where this was found, or nil when it
  /// concerns the whole file.
  case damaged(page: UInt64?, reason: String)
  /// The data cannot be written: keys are out of order, or a key or value is too long.
  case unwritable(reason: String)

  package init(_ error: FileError) { self = .failed(error) }

  package var description: String {
    switch self {
    case .failed(let error): error.description
    case .notBolt(let reason): reason
    case .damaged(let page?, let reason): "damaged at page \(page): \(reason)"
    case .damaged(nil, let reason): "damaged: \(reason)"
    case .unwritable(let reason): reason
    }
  }
}
