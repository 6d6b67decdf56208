import MartletBase
import MartletThreads
import Synchronization

/// A check that each report repeats, and that may take longer than a report waits. One runs at a time. Thread-safe.
final class RepeatedCheck: Sendable {
  private let work = BlockingWork()
  /// The last check counts for the reports that begin until this time. Nil if it has failed.
  private let expiry = Mutex<MonotonicTime?>(nil)

  /// A check that outlasts its report counts for the next ones within this time.
  private static let ageMax: Duration = .seconds(2)

  /// Waits at most `timeout` for `check`, which is never cancelled.
  func passes(within timeout: Duration, _ check: @escaping @Sendable () async -> Bool) async -> Bool
  {
    let begin: MonotonicTime = .now
    try? await work.ask("the check", within: timeout) { [self] in
      let hasPassed: Bool = await check()
      let end: MonotonicTime = .now
      let isLate: Bool = end >= begin.advanced(by: timeout)
      expiry.withLock { $0 = hasPassed ? end.advanced(by: isLate ? Self.ageMax : .zero) : nil }
    }
    return expiry.withLock { $0 }.map { $0 >= begin } ?? false
  }
}
