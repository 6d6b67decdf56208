import MartletBase
import Testing

struct RecentDurationsTests {
  let millisecond: UInt64 = 1_000_000
  let second: UInt64 = 1_000_000_000

  @Test func aLongPastDoesNotHideTheLastMinute() {
    var durations = RecentDurations(slowMilliseconds: 100)
    for time in 0..<3600 as Range<UInt64> {
      durations.note(nanoseconds: (time < 3590 ? 1 : 400) * millisecond, now: time * second)
    }
    let summary = durations.summary(now: 3599 * second)
    #expect(summary.count == 60 && summary.totalNanoseconds == 4050 * millisecond)
    #expect(summary.slowCount == 10 && summary.slowNanoseconds == 4 * second)
    #expect(summary.maxNanoseconds == 400 * millisecond)
    #expect(durations.summary(now: 3660 * second).count == 0)
  }
}
