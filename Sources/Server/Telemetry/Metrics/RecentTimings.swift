package import MartletBase
import Synchronization

/// What may have made a member slow within the last minute, for its report. Thread-safe.
package final class RecentTimings: Sendable {
  private let syncDurations = Mutex(RecentDurations(slowMilliseconds: 100))
  private let delays = Mutex(RecentDurations(slowMilliseconds: 40))
  private let timeouts = Mutex(RecentDurations(slowMilliseconds: 0))

  private var now: UInt64 { SystemTime.monotonicNanoseconds }

  package var syncs: RecentDurations.Summary { syncDurations.withLock { $0.summary(now: now) } }
  /// How late a periodic timer has run.
  package var schedulingDelays: RecentDurations.Summary { delays.withLock { $0.summary(now: now) } }
  /// The writes and linearizable reads that have reached the member's or their client's deadline.
  package var timeoutCount: UInt64 { timeouts.withLock { $0.summary(now: now).count } }

  package func noteSync(nanoseconds: UInt64) {
    syncDurations.withLock { $0.note(nanoseconds: nanoseconds, now: now) }
  }

  package func noteSchedulingDelay(nanoseconds: UInt64) {
    delays.withLock { $0.note(nanoseconds: nanoseconds, now: now) }
  }

  package func noteTimeout() {
    timeouts.withLock { $0.note(nanoseconds: 0, now: now) }
  }
}
