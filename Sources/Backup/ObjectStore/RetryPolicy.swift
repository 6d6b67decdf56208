/// How long a store repeats a request after transient failures. It has neither a clock nor I/O.
///
/// Every request gets a few attempts within about two seconds. It gets more only if there is a reason to expect that
/// the server will recover, so that a wrong address or certificate is reported at once.
package struct RetryPolicy: Sendable {
  /// The recent behavior of a store's server.
  enum Record: Sendable {
    case unknown
    /// A request has succeeded, and none has been given up since.
    case working
    /// A request has been given up, and none has succeeded since. Others then do not wait all over again.
    case failing
  }

  /// The failures of one request since it last made progress.
  struct Failures {
    var count: Int
    var duration: Duration
    /// Whether the last one was a response, such as `503 SlowDown`, rather than a lost connection.
    var isResponse: Bool
    /// Whether giving up would discard the finished part of a transfer.
    var hasProgress: Bool
  }

  /// The uploader has retries of its own, and reports the failure meanwhile.
  package static let member = RetryPolicy(busyPeriod: .zero, outagePeriod: .zero)
  /// Throttling must not fail a promotion, which waits 30 seconds for a response.
  package static let standby = RetryPolicy(busyPeriod: .seconds(20), outagePeriod: .zero)

  /// A tool would have to start over. `noteWait` is called with the cause, at most twice a minute.
  package static func tool(noteWait: @escaping @Sendable (String) -> Void) -> RetryPolicy {
    RetryPolicy(busyPeriod: .seconds(300), outagePeriod: .seconds(300), noteWait: noteWait)
  }

  static let briefAttempts = 6
  /// Attempts that end in a timeout are slow, so they get fewer.
  private static let briefPeriod = Duration.seconds(30)
  private static let requestedPauseMax = Duration.seconds(20)
  private static let transferPeriod = Duration.seconds(60)

  let busyPeriod: Duration
  let outagePeriod: Duration
  var noteWait: (@Sendable (String) -> Void)?
  /// Replaces all other limits.
  var attemptsMax: Int?

  /// The pause before the next attempt. The server's `Retry-After` is honored as far as the caller can wait.
  func pause(backoff: Duration, requested: Duration?) -> Duration {
    max(backoff, min(requested ?? .zero, max(busyPeriod, Self.requestedPauseMax)))
  }

  func allowsRetry(after failures: Failures, of server: Record) -> Bool {
    if let attemptsMax { return failures.count < attemptsMax }
    if failures.count < Self.briefAttempts, failures.duration < Self.briefPeriod { return true }
    if failures.hasProgress, failures.duration < Self.transferPeriod { return true }
    switch server {
    case .failing: return false
    case .unknown: return failures.isResponse && failures.duration < busyPeriod
    case .working: return failures.duration < (failures.isResponse ? busyPeriod : outagePeriod)
    }
  }
}
