import MartletBase
import MartletRPC
package import MartletRPCServer

/// The key prefixes whose reads are audited.
package struct AuditedPrefixes: Sendable {
  private let prefixes: [[UInt8]]

  package init(_ prefixes: [[UInt8]]) {
    self.prefixes = prefixes
  }

  /// Whether any range of the request can contain a key with one of the prefixes.
  package func cover(_ request: ClientRequest) -> Bool {
    for prefix in prefixes {
      for index in 0..<request.rangeCount {
        let range = request.range(at: index)
        if range.key.starts(with: prefix) { return true }
        if request.api == .v2 ? Self.isAncestor(range.key, of: prefix) : Self.spans(range, prefix) {
          return true
        }
      }
    }
    return false
  }

  /// Whether the range begins before the prefix and ends after it.
  private static func spans(_ range: ClientRequest.KeyRange, _ prefix: [UInt8]) -> Bool {
    guard !range.end.isEmpty, range.key.lexicographicallyPrecedes(prefix) else { return false }
    return range.end.elementsEqual(RangeEnd.none) || prefix.lexicographicallyPrecedes(range.end)
  }

  /// A read of a v2 directory returns the nodes in it.
  private static func isAncestor(_ path: UnsafeRawBufferPointer, of prefix: [UInt8]) -> Bool {
    prefix.count > path.count && prefix.starts(with: path)
      && (path.count == 1 || prefix[path.count] == UInt8(ascii: "/"))
  }
}
