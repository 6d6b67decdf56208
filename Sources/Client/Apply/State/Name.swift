import MartletKeyTools

/// The name of a user or a role, or the prefix of a limit.
///
/// It is kept as bytes, because Swift's strings compare equal when they differ only in their Unicode normalization.
package struct Name: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The user and the role that may do everything.
  package static let root = Name("root")

  package let bytes: [UInt8]

  package init(_ text: String) { bytes = Array(text.utf8) }
  package init(bytes: [UInt8]) { self.bytes = bytes }

  /// For a request.
  var text: String { String(decoding: bytes, as: UTF8.self) }

  /// For a line of output.
  package var description: String {
    bytes.isEmpty ? "\"\"" : String(decoding: KeyText.line(bytes), as: UTF8.self)
  }

  package static func < (left: Name, right: Name) -> Bool {
    left.bytes.lexicographicallyPrecedes(right.bytes)
  }
}
