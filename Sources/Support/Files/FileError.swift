#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The file system operations that can fail. The raw value names the operation in messages.
package enum FileOperation: String, Hashable, Sendable {
  case createDirectory = "creating"
  case open = "opening"
  case list = "listing"
  case read = "reading"
  case write = "writing"
  case preallocate = "preallocating"
  case syncData = "syncing"
  case syncDirectory = "syncing the directory"
  case rename = "renaming"
  case remove = "removing"
  case size = "getting the size of"
  case lock = "locking"
}

/// A failed file system operation. `code` is an errno.
package struct FileError: Error, Hashable, Sendable, CustomStringConvertible {
  package var operation: FileOperation
  package var path: String
  package var code: Int32

  package init(operation: FileOperation, path: String, code: Int32) {
    self.operation = operation
    self.path = path
    self.code = code
  }

  /// The system's description of `code`.
  package var reason: String { String(cString: strerror(code)) }
  package var description: String { "\(operation.rawValue) \(path) failed: \(reason)" }

  package var isMissing: Bool { code == ENOENT }
  /// Whether somebody else holds the lock.
  package var isLocked: Bool { operation == .lock && code == EWOULDBLOCK }
  package var isDiskFull: Bool { code == ENOSPC || code == EDQUOT }

  /// Makes a system call and repeats it on EINTR. Throws if the result is negative.
  @discardableResult
  package static func check<Result: SignedInteger>(
    _ operation: FileOperation,
    _ path: String,
    _ call: () -> Result
  ) throws(FileError) -> Result {
    while true {
      let result = call()
      if result >= 0 { return result }
      guard errno == EINTR else { throw FileError(operation: operation, path: path, code: errno) }
    }
  }
}

/// An error type in which a layer reports failed file operations.
package protocol FileErrorWrapper: Error {
  init(_ error: FileError)
}

extension FileErrorWrapper {
  /// Evaluates `operation` and converts its error.
  package static func wrapping<Value>(
    _ operation: @autoclosure () throws(FileError) -> Value
  ) throws(Self) -> Value {
    do {
      return try operation()
    } catch {
      throw Self(error)
    }
  }
}
