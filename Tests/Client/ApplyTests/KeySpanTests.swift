import Testing

@testable import MartletApply

struct KeySpanTests {
  private static let keys: [[UInt8]] = [
    [0], [0, 0], [1], [1, 0], [1, 0, 0], [1, 1], [2], [255],
  ]
  private static let spans: [KeySpan] = keys.flatMap { key in
    ([[]] + keys).map { KeySpan(key: key, end: $0) }
  }.filter(\.isValid)

  private static func members(of span: KeySpan) -> Set<[UInt8]> {
    Set(
      keys.filter { key in
        guard !span.end.isEmpty else { return key == span.key }
        return !key.lexicographicallyPrecedes(span.key)
          && (span.end == [0] || key.lexicographicallyPrecedes(span.end))
      }
    )
  }

  @Test func spansOverlapIfTheyShareAKey() {
    for left in Self.spans {
      for right in Self.spans {
        let share: Bool = !Self.members(of: left).isDisjoint(with: Self.members(of: right))
        #expect(left.overlaps(right) == share, "\(left) \(right)")
      }
    }
  }

  @Test func equivalentsAreOtherValidSpansWithTheSameKeys() {
    for span in Self.spans {
      #expect(span.equivalents.allSatisfy { $0.isValid && $0 != span }, "\(span)")
      #expect(Set(span.equivalents.flatMap(Self.members)) == Self.members(of: span), "\(span)")
    }
  }
}
