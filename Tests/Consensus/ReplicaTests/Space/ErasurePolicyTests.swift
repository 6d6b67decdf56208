import MartletReplica
import Testing

struct ErasurePolicyTests {
  private static let minute: UInt64 = 60_000_000_000
  private var policy = ErasurePolicy(now: 0)

  private mutating func begins(
    minute: UInt64,
    hidden: Int = 1,
    free: Int = 9000,
    quota: Int? = nil
  ) -> Bool {
    let sizes = DefragmentationPolicy.Sizes(bytesOnDisk: 1000, bytesInUse: 900, freeBytes: free)
    return policy.shouldBegin(
      hiddenCount: hidden,
      sizes,
      quotaBytes: quota,
      now: minute * Self.minute
    )
  }

  @Test mutating func recordsAreErasedAnHourAfterAStartAndThenDaily() {
    var results = [begins(minute: 59), begins(minute: 60)]
    policy.ended(begin: 60 * Self.minute, now: 70 * Self.minute, hasFailed: false)
    results += [begins(minute: 1499), begins(minute: 1500)]
    #expect(results == [false, true, false, true])
  }

  @Test mutating func theDayBeginsWithTheFirstHiddenRecord() {
    let results = [begins(minute: 100, hidden: 0), begins(minute: 1539), begins(minute: 1540)]
    #expect(results == [false, false, true])
  }

  @Test mutating func aShortageErasesAtOnceUnlessThatHasJustFailed() {
    var results = [
      begins(minute: 1, quota: 1200), begins(minute: 1, quota: 1100), begins(minute: 1, free: 100),
    ]
    policy.ended(begin: 0, now: Self.minute, hasFailed: true)
    results += [begins(minute: 1, free: 100), begins(minute: 2, free: 100)]
    #expect(results == [false, true, true, false, true])
  }
}
