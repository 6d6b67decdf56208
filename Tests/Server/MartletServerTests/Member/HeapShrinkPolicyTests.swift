import MartletMember
import Testing

struct HeapShrinkPolicyTests {
  private static let second: UInt64 = 1_000_000_000

  private func usage(_ total: Int, data: Int = 0) -> HeapShrinkPolicy.Usage {
    HeapShrinkPolicy.Usage(totalBytes: total << 20, dataBytes: data << 20)
  }

  /// The policy's decisions for measurements in immediate succession, with a limit of 128 MiB.
  private func decisions(for usages: HeapShrinkPolicy.Usage...) -> [Bool] {
    var policy = HeapShrinkPolicy(limitBytes: 128 << 20, now: 0)
    return usages.map { policy.isDue($0, now: 1) }
  }

  @Test func lessMayAddUpNearTheLimit() {
    #expect(decisions(for: usage(20), usage(24), usage(25)) == [false, false, true])
    #expect(decisions(for: usage(115), usage(116), usage(117)) == [false, false, true])
  }

  @Test func theGrowthOfTheDataDoesNotCount() {
    #expect(decisions(for: usage(20), usage(100, data: 80)) == [false, false])
    #expect(decisions(for: usage(100, data: 80), usage(100, data: 70)) == [false, true])
  }

  @Test func aSlowRunPostponesTheNextOne() {
    var policy = HeapShrinkPolicy(limitBytes: 128 << 20, now: 0)
    policy.noteShrunk(to: usage(100), nanoseconds: Self.second / 10, now: 0)
    let grown = [Self.second / 10, Self.second].map { policy.isDue(usage(120), now: $0) }
    let steady = [99, 100].map { policy.isDue(usage(100), now: $0 * Self.second) }
    #expect(grown == [false, true] && steady == [false, true])
  }

  @Test func theMemoryIsMeasuredMoreOftenNearTheLimit() {
    let limited = HeapShrinkPolicy(limitBytes: 128 << 20, now: 0)
    let milliseconds = [20, 120, 130].map { limited.pauseNanoseconds(after: usage($0)) / 1_000_000 }
    #expect(milliseconds == [56, 10, 10])
    let unlimited = HeapShrinkPolicy(limitBytes: nil, now: 0)
    #expect(unlimited.pauseNanoseconds(after: usage(20)) == 5 * Self.second)
  }
}
