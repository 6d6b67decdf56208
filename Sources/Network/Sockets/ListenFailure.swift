import NIOCore

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// An address that could not be bound, in words for the operator.
package struct ListenFailure: Error, Hashable, CustomStringConvertible {
  package let address: String
  package let reason: String

  package init(address: String, _ error: any Error) {
    self.address = address
    reason = Self.reason(of: error)
  }

  package var description: String { "cannot listen on \(address): \(reason)" }

  /// The system's text for the error, without the name of the system call that failed.
  package static func reason(of error: any Error) -> String {
    guard let error = error as? IOError else { return "\(error)" }
    return String(cString: strerror(error.errnoCode))
  }
}
