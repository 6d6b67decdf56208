import MartletServices
import MartletTestSupport
import Testing

@Suite(.realTime, .tags(.timers))
struct RateLimitTests {
  private static let second: UInt64 = 1_000_000_000
  private static let start = 100 * second

  @Test func aBurstOfOneSecondIsFollowedByTheRate() {
    let limit = RateLimit()
    limit.set(perSecond: 50)
    #expect((0..<1000).count { _ in limit.admit(at: Self.start) } == 50)
    let times = stride(from: Self.start, through: Self.start + 10 * Self.second, by: 1_000_000)
    #expect(times.count { limit.admit(at: $0) } == 500)
    #expect((49...51).contains(limit.rate(at: Self.start + 10 * Self.second)))
    #expect(limit.rate(at: Self.start + 13 * Self.second) == 0)
    limit.set(perSecond: 0)
    #expect((0..<1000).allSatisfy { _ in limit.admit(at: Self.start + 10 * Self.second) })
  }

  @Test func aLargeChargeIsRepaidAtTheRate() {
    let limit = RateLimit()
    limit.set(perSecond: 1000)
    limit.charge(1000, at: Self.start)
    #expect(!limit.isOverdrawn(at: Self.start))
    limit.charge(5000, at: Self.start)
    #expect(limit.isOverdrawn(at: Self.start + 5 * Self.second - 1))
    #expect(!limit.isOverdrawn(at: Self.start + 5 * Self.second))
    limit.set(perSecond: 1000)
    #expect(limit.isOverdrawn(at: Self.start), "the change of another limit forgives nothing")
    limit.set(perSecond: .max)
    for _ in 0..<3 { limit.charge(Int(Int32.max), at: Self.start) }
    #expect(!limit.isOverdrawn(at: Self.start))
  }

  @Test func threadsShareTheTokens() async {
    let limit = RateLimit()
    limit.set(perSecond: 10_000)
    let admitted = await withTaskGroup(of: Int.self) { group in
      for _ in 0..<4 { group.addTask { (0..<5000).count { _ in limit.admit(at: Self.start) } } }
      return await group.reduce(0, +)
    }
    #expect(admitted == 10_000)
  }

  @Test func onlyRepeatedRejectionsAreDelayed() {
    let limit = RateLimit()
    let delays = (0..<1000).map { _ in limit.rejectionDelay(at: Self.start) }
    let first: [UInt64] = Array(repeating: 0, count: 20) + [10_000_000, 20_000_000]
    #expect(delays.starts(with: first))
    #expect(delays.dropFirst(120).allSatisfy { (Self.second / 2...Self.second).contains($0) })
    #expect(limit.rejectionDelay(at: Self.start + 2 * Self.second) == 0)
  }
}
