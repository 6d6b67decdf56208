/// Ends of ranges of keys, as etcd's API writes them.
package enum RangeEnd {
  /// The range has all keys from its first one on.
  package static let none: [UInt8] = [0]

  /// The first key after all those that begin with `prefix`; `none` when there is no such key.
  package static func ofPrefix(_ prefix: [UInt8]) -> [UInt8] {
    guard let last = prefix.lastIndex(where: { $0 < 0xFF }) else { return none }
    return prefix[..<last] + [prefix[last] + 1]
  }
}
