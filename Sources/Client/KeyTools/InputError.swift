import Glibc
package import MartletFiles

/// A file of keys or a search pattern cannot be used.
package struct InputError: Error, CustomStringConvertible {
  package enum Kind: Sendable {
    /// The caller named a file that cannot be opened, or gave an invalid pattern.
    case argument
    case content
    case inputOutput
  }

  package let kind: Kind
  package let description: String

  init(_ kind: Kind, _ description: String) {
    self.kind = kind
    self.description = description
  }

  /// `reason` is a message of the C library, by default that for `errno`. It is worded as in Go.
  init(_ kind: Kind, failed action: String, reason: String = String(cString: strerror(errno))) {
    self.init(kind, "\(action): \(reason.prefix(1).lowercased())\(reason.dropFirst())")
  }
}

extension InputError: FileErrorWrapper {
  package init(_ error: FileError) {
    self.init(
      .inputOutput,
      failed: "\(error.operation.rawValue) \(error.path)",
      reason: error.reason
    )
  }
}
