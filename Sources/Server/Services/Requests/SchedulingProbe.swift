import Logging
import MartletBase
import MartletTelemetry
import MartletThreads

/// Measures how late an event loop's periodic task runs. That shows a lack of CPU, a cgroup's throttling and a paused process alike.
struct SchedulingProbe {
  /// A longer delay also inflates the durations in other warnings, which would blame the disk.
  private static let loggedNanosecondsMin: UInt64 = 300_000_000
  private static let logInterval: Duration = .seconds(10)

  private let timings: RecentTimings
  private let logger: Logger
  private var due: MonotonicTime?
  private var nextLog: MonotonicTime = .now

  init(_ timings: RecentTimings, _ logger: Logger) {
    self.timings = timings
    self.logger = logger
  }

  /// Call it when the task begins.
  mutating func measure() {
    guard let due else { return }
    let delay: UInt64 = MonotonicTime.now.nanoseconds(since: due)
    timings.noteSchedulingDelay(nanoseconds: delay)
    guard delay >= Self.loggedNanosecondsMin, .now >= nextLog else { return }
    nextLog = .after(Self.logInterval)
    logger.warning(
      "the process ran late; it lacks CPU, is throttled or was paused",
      metadata: ["delay": .duration(nanoseconds: delay)]
    )
  }

  /// Call it when the task ends.
  mutating func expect(after interval: Duration) {
    due = .after(interval)
  }
}
