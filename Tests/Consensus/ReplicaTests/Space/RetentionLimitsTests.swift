import MartletReplica
import Testing

struct RetentionLimitsTests {
  /// Whether pins are revoked at each of these moments, in a store with a quota of 1000 bytes.
  private func revokes(
    _ moments: [(second: UInt64, bytes: Int, isBlocked: Bool)],
    isDiskFull: Bool = false
  ) -> [Bool] {
    var limits = RetentionLimits(quotaBytes: 1000)
    return moments.map { moment in
      limits.mustRevokePins(
        isBlocked: moment.isBlocked,
        bytesInUse: moment.bytes,
        isDiskFull: isDiskFull,
        now: moment.second * 1_000_000_000
      )
    }
  }

  @Test func eachWaitHasATimeLimit() {
    #expect(revokes([(5, 0, true), (24, 0, true), (25, 0, true)]) == [false, false, true])
    #expect(revokes([(5, 0, true), (24, 0, false), (25, 0, true)]) == [false, false, false])
  }

  @Test func growthEndsTheWait() {
    #expect(revokes([(0, 600, true), (0, 700, true), (0, 701, true)]) == [false, false, true])
    #expect(revokes([(0, 2000, true), (0, 2001, true)]) == [false, true])
  }

  @Test func thereIsNoWaitOnAFullDisk() {
    #expect(revokes([(0, 0, false), (0, 0, true)], isDiskFull: true) == [false, true])
  }
}
