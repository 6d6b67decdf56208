import MartletBase
package import MartletProto

/// The keys that some permissions cover together.
package struct PermittedKeys: Sendable {
  /// The keys from `start` up to but excluding `end`, which is nil if the range has no end.
  struct Span: Sendable, Equatable {
    var start: [UInt8]
    var end: [UInt8]?

    /// The end as a request has it.
    var rangeEnd: [UInt8] { end ?? RangeEnd.none }
    var isEmpty: Bool { !endsAfter(start) }

    /// The arguments are those of a request. No key is empty, so a range from the empty key begins at the next one.
    init(key: [UInt8], rangeEnd: [UInt8]) {
      start = key.isEmpty ? [0] : key
      end = rangeEnd.isEmpty ? key + [0] : rangeEnd == RangeEnd.none ? nil : rangeEnd
    }

    func endsAfter(_ key: [UInt8]) -> Bool { end.map(key.lexicographicallyPrecedes) ?? true }

    /// A request for these keys with the options of `other`.
    func request(like other: Etcdserverpb.RangeRequest) -> Etcdserverpb.RangeRequest {
      var copy: Etcdserverpb.RangeRequest = other
      copy.key = start
      copy.rangeEnd = rangeEnd
      return copy
    }
  }

  /// Ascending, and neither empty nor adjacent.
  private(set) var spans: [Span] = []

  /// `access` is `.read` or `.write`.
  package init(_ permissions: [Authpb.Permission], for access: Authpb.Permission.Kind) {
    let granted: [Span] = permissions.filter { $0.permType == access || $0.permType == .readwrite }
      .map { Span(key: $0.key, rangeEnd: $0.rangeEnd) }
    for span in granted.sorted(by: { $0.start.lexicographicallyPrecedes($1.start) })
    where !span.isEmpty {
      guard let last = spans.last, last.endsAfter(span.start) || last.end == span.start else {
        spans.append(span)
        continue
      }
      if let end = last.end, span.endsAfter(end) { spans[spans.count - 1].end = span.end }
    }
  }

  /// The parts of a range that are permitted.
  func parts(of range: Etcdserverpb.RangeRequest) -> [Span] {
    let whole = Span(key: range.key, rangeEnd: range.rangeEnd)
    return spans.compactMap { span in
      var part: Span = span
      if part.start.lexicographicallyPrecedes(whole.start) { part.start = whole.start }
      if let end = whole.end, part.endsAfter(end) { part.end = end }
      return part.isEmpty ? nil : part
    }
  }

  /// Whether every key of the range is permitted.
  package func cover(_ range: Etcdserverpb.RangeRequest) -> Bool {
    parts(of: range) == [Span(key: range.key, rangeEnd: range.rangeEnd)]
  }
}
