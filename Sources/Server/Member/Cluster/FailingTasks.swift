package import Logging
import Synchronization

/// The failures of background tasks that are retried. Each new cause is logged, and a failure that lasts is part of the
/// member's report. Thread-safe.
package final class FailingTasks: Sendable {
  private struct Failure {
    let first: ContinuousClock.Instant
    let last: ContinuousClock.Instant
    let cause: String

    var isLasting: Bool { last - first >= FailingTasks.period }
  }

  /// A failure lasts after this time, which exceeds an election. It ends when its task is not tried for as long.
  private static let period: Duration = .seconds(30)

  private let logger: Logger
  private let firstLevel: Logger.Level
  private let failures = Mutex<[String: Failure]>([:])

  /// `firstLevel` is that of a failure that does not last yet.
  package init(_ logger: Logger, firstLevel: Logger.Level = .info) {
    self.logger = logger
    self.firstLevel = firstLevel
  }

  /// `task` is a constant, such as `recording the authorities`. Returns whether it has succeeded.
  @discardableResult
  package func attempt(_ task: String, _ body: () async throws -> Void) async -> Bool {
    do {
      try await body()
      note(task, nil)
      return true
    } catch {
      if !Task.isCancelled { note(task, "\(error)") }
      return false
    }
  }

  /// Why the task's last attempt has failed; nil if it has not.
  package func cause(of task: String) -> String? {
    failures.withLock { $0[task]?.cause }
  }

  /// Takes the result of an attempt: the cause of its failure, or nil.
  package func note(_ task: String, _ cause: String?, now: ContinuousClock.Instant = .now) {
    failures.withLock { failures in
      let previous: Failure? = failures[task].flatMap { now - $0.last < Self.period ? $0 : nil }
      failures[task] = cause.map { Failure(first: previous?.first ?? now, last: now, cause: $0) }
      guard let failure = failures[task],
        failure.cause != previous?.cause || failure.isLasting != previous?.isLasting
      else { return }
      logger.log(
        level: failure.isLasting ? .warning : firstLevel,
        "a background task failed",
        metadata: ["task": "\(task)", "cause": "\(failure.cause)"]
      )
    }
  }

  /// Each with its cause.
  package func lasting(now: ContinuousClock.Instant = .now) -> [String] {
    failures.withLock { $0 }.filter { $1.isLasting && now - $1.last < Self.period }.map {
      "\($0): \($1.cause)"
    }.sorted()
  }
}
