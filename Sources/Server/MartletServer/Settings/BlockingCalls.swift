import MartletBase
import MartletConfiguration
import MartletThreads
import Synchronization

/// Runs calls that a file system or a network may block for ever, each on a thread that is not joined. Thread-safe.
final class BlockingCalls: Sendable {
  private static let countMax = 32

  /// The subjects of the calls in flight.
  private let subjects = Mutex<Set<String>>([])

  /// Throws the error of `body`, or that `subject` does not respond. A subject has at most one call in flight, so that
  /// retries do not pile up.
  func run<Value: Sendable>(
    about subject: String,
    within timeout: Duration,
    _ body: @escaping @Sendable () throws -> Value
  ) async throws(ConfigurationError) -> Value {
    let silence = ConfigurationError.invalid("\(subject) does not respond")
    let deadline = ContinuousClock.now + timeout
    while !subjects.withLock({ $0.count < Self.countMax && $0.insert(subject).inserted }) {
      guard .now < deadline, await Task.pause(for: .milliseconds(20)) else { throw silence }
    }
    let outcome = OneShot<Result<Value, ConfigurationError>>()
    WorkerThread(name: "martlet-setting") { [self] in
      let result: Result<Value, any Error> = Result { try body() }
      subjects.withLock { _ = $0.remove(subject) }
      outcome.give(result.mapError { ConfigurationError.invalid("\($0)").aboutSetting })
    }.detach()
    let timer = Task {
      try? await Task.sleep(until: deadline)
      outcome.give(.failure(silence))
    }
    defer { timer.cancel() }
    let result: Result<Value, ConfigurationError> = await withTaskCancellationHandler {
      await outcome.wait()
    } onCancel: {
      timer.cancel()
    }
    return try result.get()
  }
}
