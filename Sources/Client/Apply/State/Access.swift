/// The operations that a permission allows.
package struct Access: OptionSet, Hashable, Sendable, CustomStringConvertible {
  package let rawValue: UInt8

  static let read = Access(rawValue: 1)
  static let write = Access(rawValue: 2)
  static let readWrite: Access = [.read, .write]
  /// The values that a permission can have.
  static let kinds: [Access] = [.read, .write, .readWrite]

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// The word of `role grant-permission`.
  package var description: String {
    (contains(.read) ? "read" : "") + (contains(.write) ? "write" : "")
  }
}
