import MartletBase
import Testing

@Suite struct LogRateLimiterTests {
  private static let second: UInt64 = 1_000_000_000

  @Test func aBurstThenSomePerSecond() {
    let rate = LogRateLimiter(burst: 3, perSecond: 2, now: 0)
    #expect((0..<5).map { _ in rate.admit(now: 0) } == [0, 0, 0, nil, nil])
    #expect(rate.admit(now: Self.second / 2) == 2)
    #expect(rate.admit(now: Self.second / 2) == nil)
    // However long nothing was logged, the next burst is no longer than the first.
    #expect((0..<4).map { _ in rate.admit(now: 100 * Self.second) } == [1, 0, 0, nil])
  }

  @Test func timesInAnotherOrder() {
    let rate = LogRateLimiter(burst: 1, perSecond: 1, now: 5 * Self.second)
    #expect(rate.admit(now: 4 * Self.second) == 0)
    #expect(rate.admit(now: 5 * Self.second) == nil)
    #expect(rate.admit(now: 6 * Self.second) == 1)
  }
}
