import Logging

// The package's trait ServiceLifecycleSupport makes the long-running types services of swift-service-lifecycle. Without
// it they have the same `run`, and that package is not needed.

#if ServiceLifecycleSupport
public import ServiceLifecycle

extension Client: Service {}
extension Candidacy: Service {}
extension KeyRegistration: Service {}
extension TypedCache: Service {}
#if ConfigurationSupport
extension MartletProvider: Service {}
#endif
#endif

/// Runs `body`, and cancels it when the task's group of services shuts down.
func runUntilShutdown(_ body: @escaping @Sendable () async throws -> Void) async rethrows {
  #if ServiceLifecycleSupport
  try await cancelWhenGracefulShutdown(body)
  #else
  try await body()
  #endif
}

extension Client {
  /// Returns when the group of services shuts down, the task is cancelled or the client is closed;
  /// the client is fully closed by then. Groups end their services in reverse order: name the
  /// client before those that use it.
  public func run() async {
    await runUntilShutdown { [self] in
      while await caller.pauses.pause(for: .seconds(3600)) {}
      await close()
    }
  }
}

extension CallScope {
  /// Runs `body` again whenever it returns, loses its lease or has a transient error, until the service is stopped.
  func serve(
    restarting name: String,
    _ body: @escaping @Sendable () async throws -> Void
  ) async throws {
    try await runUntilShutdown {
      var backoff = RetryBackoff(caller.configuration)
      repeat {
        let start: ContinuousClock.Instant = .now
        do {
          try await body()
        } catch {
          if Task.isCancelled || caller.endpoints.isClosed { return }
          guard let failure = error as? ClientError,
            failure.isTransient || failure.isLimitExceeded
              || [.leaseNotFound, .noSpace, .compacted].contains(failure.code)
          else { throw error }
          caller.configuration.logger.notice(
            "restarting \(name)",
            metadata: ["reason": "\(failure.code)"]
          )
        }
        if start.duration(to: .now) > caller.configuration.backoffMax {
          backoff = RetryBackoff(caller.configuration)
        }
      } while await caller.pauses.pause(for: backoff.nextPause())
    }
  }
}
