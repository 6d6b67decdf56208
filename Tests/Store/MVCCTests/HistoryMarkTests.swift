import MartletBase
import MartletMVCC
import Testing

struct HistoryMarkTests {
  @Test func aCompactionVisitsOnlyKeysWithHistory() {
    let index = KeyIndex()
    let numbers = Array(0..<10_000) + [17, 5000, 9999]
    for (position, number) in numbers.enumerated() {
      Array("key \(number)".utf8).withUnsafeBytes {
        _ = index.put($0, main: Int64(position + 1), sub: 0, hasLease: false)
      }
    }
    var dropped: [ChangeRevision] = []
    #expect(index.compactStep(at: 20_000, from: nil, workMax: 7, into: &dropped) == nil)
    #expect(index.compactStep(at: 20_001, from: nil, workMax: 1, into: &dropped) == nil)
    #expect(dropped.map(\.main) == [18, 5001, 10_000] && index.brokenInvariant() == nil)
  }
}
