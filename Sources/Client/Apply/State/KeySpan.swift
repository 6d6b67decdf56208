import MartletBase

/// The keys of a permission, as etcd's API writes them.
package struct KeySpan: Hashable, Comparable, Sendable {
  /// A field of a permission in a file.
  typealias Field = (name: String, value: [UInt8])

  var key: [UInt8]
  /// Empty for `key` alone, `RangeEnd.none` for all keys from `key` on, or else the first key after the span.
  var end: [UInt8] = []

  static let all = KeySpan(key: [0], end: RangeEnd.none)

  static func prefix(_ prefix: [UInt8]) -> KeySpan {
    prefix.isEmpty ? .all : KeySpan(key: prefix, end: RangeEnd.ofPrefix(prefix))
  }

  /// Whether it can be granted. Older releases of etcd have stored other spans too.
  var isValid: Bool { !key.isEmpty && isBeforeEnd(key) }

  /// The shortest form in a file.
  var fields: [Field] {
    if self == .all { return [("prefix", [])] }
    if end.isEmpty { return [("key", key)] }
    if self == .prefix(key) { return [("prefix", key)] }
    return end == RangeEnd.none ? [("from", key)] : [("from", key), ("to", end)]
  }

  /// Other spans that together have the same keys.
  var equivalents: [KeySpan] {
    let next: [UInt8] = key + [0]
    if end == next { return [KeySpan(key: key)] }
    let first = KeySpan(key: key, end: next)
    return end.isEmpty ? [first] : [first, KeySpan(key: next, end: end)]
  }

  func overlaps(_ other: KeySpan) -> Bool { isBeforeEnd(other.key) && other.isBeforeEnd(key) }

  private func isBeforeEnd(_ other: [UInt8]) -> Bool {
    if end.isEmpty { return !key.lexicographicallyPrecedes(other) }
    return end == RangeEnd.none || other.lexicographicallyPrecedes(end)
  }

  package static func < (left: KeySpan, right: KeySpan) -> Bool {
    left.key == right.key
      ? left.end.lexicographicallyPrecedes(right.end)
      : left.key.lexicographicallyPrecedes(right.key)
  }
}
