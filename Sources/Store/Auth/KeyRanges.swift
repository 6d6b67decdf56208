/// A set of keys, kept as disjoint ranges in ascending order, that can tell whether it covers a whole
/// range.
package struct KeyRanges: Sendable, Equatable {
  /// `end` is not part of the range; nil means that the range has no end.
  package struct Range: Sendable, Equatable {
    var start: [UInt8]
    package fileprivate(set) var end: [UInt8]?
  }

  private var ranges: [Range] = []

  package init() {}

  /// The union of the keys of some permissions.
  package init(_ permissions: [Permission]) {
    let parts =
      permissions
      .compactMap(Self.range(of:))
      .sorted { $0.start.lexicographicallyPrecedes($1.start) }
    for part in parts { append(part) }
  }

  /// The keys of a permission; nil when there are none.
  private static func range(of permission: Permission) -> Range? {
    let key = permission.key
    let end = permission.rangeEnd
    if end.isEmpty { return Range(start: key, end: key + [0]) }
    if end == [0] { return Range(start: key, end: nil) }
    return key.lexicographicallyPrecedes(end) ? Range(start: key, end: end) : nil
  }

  /// Adds a range that starts no earlier than those before it.
  private mutating func append(_ next: Range) {
    guard let last = ranges.last else { return ranges.append(next) }
    guard let lastEnd = last.end else { return }
    // Adjacent ranges are merged, since a request may extend over both.
    if lastEnd.lexicographicallyPrecedes(next.start) { return ranges.append(next) }
    if let end = next.end, !lastEnd.lexicographicallyPrecedes(end) { return }
    ranges[ranges.count - 1].end = next.end
  }

  /// Whether every key that a request names is in the set. `rangeEnd` has the form that it has in
  /// requests: empty for `key` alone, `\0` for every key from it on. A range that ends before it starts
  /// has no keys, and counts as `key` alone.
  package func cover(_ key: UnsafeRawBufferPointer, _ rangeEnd: UnsafeRawBufferPointer) -> Bool {
    guard let range = range(containing: key) else { return false }
    guard let end = range.end else { return true }
    if rangeEnd.isEmpty { return true }
    if rangeEnd.count == 1, rangeEnd[0] == 0 { return false }
    return !end.lexicographicallyPrecedes(rangeEnd)
  }

  /// The longest range of the set that has this key; nil if the key is not in the set.
  package func range(containing key: UnsafeRawBufferPointer) -> Range? {
    let count: Int = ranges.countLeading { !key.lexicographicallyPrecedes($0.start) }
    guard count > 0 else { return nil }
    let range: Range = ranges[count - 1]
    if let end = range.end, !key.lexicographicallyPrecedes(end) { return nil }
    return range
  }
}
