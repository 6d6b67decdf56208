import MartletBase
import MartletProto
import Testing

@testable import MartletKeyTools

@Suite struct PermittedKeysTests {
  /// All keys of one and two bytes over a small alphabet, and those that follow them directly.
  private let keys: [[UInt8]] = (UInt8(0)..<4).flatMap { first in
    [[first]] + (UInt8(0)..<4).flatMap { [[first, $0], [first, $0, 0]] }
  }

  private func contains(_ range: Etcdserverpb.RangeRequest, _ key: [UInt8]) -> Bool {
    guard !range.rangeEnd.isEmpty else { return key == range.key }
    return !key.lexicographicallyPrecedes(range.key)
      && (range.rangeEnd == RangeEnd.none || key.lexicographicallyPrecedes(range.rangeEnd))
  }

  private func range(_ random: inout SeededGenerator) -> Etcdserverpb.RangeRequest {
    let bounds: [[UInt8]] = keys.filter { $0.count < 3 }
    let ends: [[UInt8]] = [[], [], RangeEnd.none] + bounds
    return .init(key: bounds[random.below(bounds.count)], rangeEnd: ends[random.below(ends.count)])
  }

  @Test func thePartsOfARangeAreItsPermittedKeys() {
    var random = SeededGenerator(seed: 1)
    for _ in 0..<300 {
      let granted = (0..<random.below(5)).map { _ in range(&random) }
      let permissions = granted.map {
        Authpb.Permission(permType: .readwrite, key: $0.key, rangeEnd: $0.rangeEnd)
      }
      let writing = Authpb.Permission(permType: .write, key: [0], rangeEnd: RangeEnd.none)
      let permitted = PermittedKeys(permissions + [writing], for: .read)
      let wanted = range(&random)
      let inRange: [[UInt8]] = keys.filter { contains(wanted, $0) }
      let expected: [[UInt8]] = inRange.filter { key in granted.contains { contains($0, key) } }
      let found: [[UInt8]] = permitted.parts(of: wanted).flatMap { part in
        keys.filter { contains(.init(key: part.start, rangeEnd: part.rangeEnd), $0) }
      }
      #expect(found == expected)
      #expect(permitted.cover(wanted) == (!inRange.isEmpty && expected == inRange))
    }
  }
}
