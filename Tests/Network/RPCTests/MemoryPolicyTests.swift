import MartletRPCServer
import Testing

@Suite struct MemoryPolicyTests {
  private let policy = MemoryPolicy(limitBytes: 1 << 30, loopCount: 2)
  private let heavy = [Int](repeating: 10 << 20, count: 100)
  private let idle = [Int](repeating: MemoryPolicy.connectionBytes, count: 2000)

  @Test func weightAloneClosesNothing() {
    #expect(policy.closedCount(weights: heavy, usedBytes: policy.markBytes) == 0)
  }

  @Test func theExcessDecidesHowManyAreClosed() {
    #expect(policy.closedCount(weights: heavy, usedBytes: policy.markBytes + 1) == 2)
    #expect(policy.closedCount(weights: heavy, usedBytes: policy.markBytes + (50 << 20)) == 7)
  }

  @Test func idleConnectionsAreTheLastResort() {
    #expect(policy.closedCount(weights: [1 << 20] + idle, usedBytes: policy.markBytes + 1) == 1)
    #expect(policy.closedCount(weights: idle, usedBytes: 1 << 30) == 2000 - 256)
  }

  @Test func clientsKeepAShareWhenTheDataFillsTheMemory() {
    #expect(policy.closedCount(weights: Array(heavy[..<3]), usedBytes: policy.markBytes + 1) == 0)
  }
}
