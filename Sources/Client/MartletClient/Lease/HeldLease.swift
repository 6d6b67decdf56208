import Logging
import MartletProto
import Synchronization

/// A lease that is renewed while the closure of `Client.withLease` runs.
public final class HeldLease: Sendable {
  public let id: LeaseID
  /// The lease's time to live.
  public let ttl: Duration
  private let leases: Leases
  private let state: Mutex<State>

  private struct State {
    /// The server holds the lease at least until then, by our clock.
    var end: ContinuousClock.Instant
    var isLost = false
    /// Set if the loss is that of a key, rather than of the lease itself.
    var reason: String?
  }

  private init(_ grant: Leases.Grant, _ leases: Leases, until end: ContinuousClock.Instant) {
    id = grant.id
    ttl = grant.ttl
    self.leases = leases
    state = Mutex(State(end: end))
  }

  static func grant(_ leases: Leases, ttl: Duration) async throws(ClientError) -> HeldLease {
    let (grant, start) = try await leases.grantSince(ttl: ttl, .repeatable)
    var end = start + grant.ttl
    // A delayed member may have created the lease only just now, so a renewal determines the
    // remaining time. If it fails, the earlier lower bound still holds.
    if start.duration(to: ContinuousClock().now) > min(lateness, grant.ttl / 3),
      let (renewed, start) = try? await leases.withDeadline(grant.ttl).renew(grant.id)
    {
      end = max(end, start + .seconds(renewed.ttl))
    }
    return HeldLease(grant, leases, until: end)
  }

  /// The response time beyond which a grant counts as late.
  private static let lateness = Duration.seconds(1)

  /// Whether the lease has expired or was revoked, or may have expired because no renewal was
  /// confirmed, or the key of its lock or leadership was deleted. Once true it stays true, and the closure's task is cancelled.
  public var isLost: Bool {
    let now = ContinuousClock().now
    return state.withLock { $0.isLost || $0.end <= now }
  }

  /// A lower bound of the lease's remaining time if no further renewal succeeds; zero when it is
  /// lost.
  public var timeLeft: Duration {
    let now = ContinuousClock().now
    return state.withLock { $0.isLost ? .zero : max(.zero, now.duration(to: $0.end)) }
  }

  /// A lease is renewed when a third of its time is over.
  private var renewalInterval: Duration { ttl / 3 }

  /// Renews the lease until it is lost, or the task is cancelled.
  func keepAlive() async {
    // Most locks are released sooner, and then need none of the more expensive pauses below.
    guard (try? await Task.sleep(for: min(.milliseconds(20), timeLeft))) != nil else { return }
    // Counted from when the last renewal was sent, because its response may have taken most of the
    // time.
    var pause = timeLeft - (ttl - renewalInterval)
    while !isLost {
      guard await leases.scope.caller.pauses.pause(for: max(pause, .zero)) else {
        if Task.isCancelled { return }
        // The client is closed, so the lease is no longer renewed.
        break
      }
      do throws(ClientError) {
        let left = timeLeft
        guard left > .zero else { break }
        try await renew(within: left)
        pause = timeLeft - (ttl - renewalInterval)
      } catch {
        if Task.isCancelled { return }
        log("failed to renew a lease", error)
        if error.code == .leaseNotFound || error.code == .closed { break }
        pause = min(renewalInterval / 4, timeLeft)
      }
    }
    lose(nil)
  }

  func lose(_ reason: String?) {
    let isNew = state.withLock { state in
      guard !state.isLost else { return false }
      (state.isLost, state.reason) = (true, reason)
      return true
    }
    if isNew { leases.scope.caller.telemetry.count(.leasesLost) }
  }

  private func renew(within time: Duration) async throws(ClientError) {
    let (renewed, start) = try await leases.withDeadline(time).renew(id)
    state.withLock { state in
      // Once the lease has been reported as lost, it must stay lost.
      if state.end > .now { state.end = max(state.end, start + .seconds(renewed.ttl)) }
    }
  }

  /// Revokes the lease, even from a cancelled task. If that fails, the lease expires.
  func release() async {
    let (leases, id, wasLost) = (leases, id, isLost)
    let task = Task { () -> ClientError? in
      do throws(ClientError) {
        try await leases.withDeadline(Self.releaseTimeout).revoke(id, .repeatable)
        return nil
      } catch {
        return error.code == .leaseNotFound || error.code == .closed ? nil : error
      }
    }
    if let error = await task.value, !wasLost { log("failed to revoke a lease", error) }
  }

  /// The time limit for revoking the lease.
  static let releaseTimeout = Duration.seconds(2)

  private func log(_ text: Logger.Message, _ error: ClientError) {
    leases.scope.caller.configuration.logger.notice(
      text,
      metadata: ["lease": "\(id)", "reason": "\(error)"]
    )
  }

  /// Runs `body` and renews the lease meanwhile; then revokes it.
  nonisolated(nonsending) func run<Value: Sendable>(
    _ body: nonisolated(nonsending) (HeldLease) async throws -> Value
  ) async throws -> Value {
    do {
      let value = try await supervising {
        try await body(self)
      } by: {
        await self.keepAlive()
      }
      await release()
      return value
    } catch {
      await release()
      throw isLost && !Task.isCancelled && Self.isCancellation(error) ? loss : error
    }
  }

  private static func isCancellation(_ error: any Error) -> Bool {
    if error is CancellationError { return true }
    return (error as? ClientError)?.code == .canceled
  }

  /// The error that reports the loss.
  var loss: ClientError {
    let reason = state.withLock { $0.reason } ?? "lease \(id) expired or was revoked"
    return ClientError(.leaseLost, reason, outcome: .unknown)
  }
}

extension CallScope {
  nonisolated(nonsending) func withLease<Value: Sendable>(
    ttl: Duration,
    _ body: nonisolated(nonsending) (HeldLease) async throws -> Value
  ) async throws -> Value {
    try await HeldLease.grant(Leases(scope: self), ttl: ttl).run(body)
  }
}

extension Client {
  /// The low-level API for leases.
  public var leases: Leases { Leases(scope: scope) }
}

extension KeyValueStore {
  /// Grants a lease, renews it as long as `body` runs, and then revokes it, with the keys that are
  /// bound to it.
  ///
  ///     try await client.withLease(ttl: .seconds(10)) { lease in
  ///       try await client.put("workers/7", address, lease: lease.id)
  ///       try await work()
  ///     }
  ///
  /// When the lease is lost (revoked by others, or not renewed in time because no member answers),
  /// the task of `body` is cancelled and `lease.isLost` becomes true. If `body` then throws for its
  /// cancellation, this throws `leaseLost`; if it returns anyway, so does this.
  ///
  /// `ttl`: How long the lease outlives this program at most, in whole seconds.
  @discardableResult
  public nonisolated(nonsending) func withLease<Value: Sendable>(
    ttl: Duration,
    _ body: nonisolated(nonsending) (HeldLease) async throws -> Value
  ) async throws -> Value {
    try await kv.scope.withLease(ttl: ttl, body)
  }
}
