import Logging
import MartletBase
import MartletRPC
import NIOCore
import Synchronization

/// Makes calls: chooses endpoints, adds the token, enforces the deadline, and retries where a
/// request cannot take effect twice.
final class CallExecutor: Sendable {
  let endpoints: EndpointSet
  let configuration: ClientConfiguration
  let telemetry: Telemetry
  let pauses = BackgroundSleeper()
  /// The latest read with which a cache has confirmed its content, and when it began. Idle caches share it.
  let confirmation = Observed<(revision: Int64, time: ContinuousClock.Instant)?>(nil)
  /// The fencing tokens of the running closures of locks and leaderships, unless the program has given their keys up.
  let holders = Mutex<Set<Int64>>([])
  private let tokens: AuthTokenCache?
  private let stalls: StallDetector?
  // The parts of the configuration that every call needs. Passing the whole would retain each of its references.
  private let faults: (any FaultInjector)?
  private let initialBackoff: RetryBackoff
  private var logger: Logger { configuration.logger }

  /// How often one call asks for a new token.
  private static let tokenRenewalsMax = 2

  init(_ configuration: ClientConfiguration) throws(ClientError) {
    Background.prepare()
    self.configuration = configuration
    endpoints = try EndpointSet(configuration)
    telemetry = Telemetry(configuration)
    faults = configuration.faults
    initialBackoff = RetryBackoff(configuration)
    tokens = configuration.credentials.map { AuthTokenCache($0) }
    stalls = configuration.stallTimeout.map {
      StallDetector(interval: max($0 / 3, .milliseconds(10)))
    }
  }

  /// One attempt of a call.
  struct Attempt {
    let endpoint: Endpoint
    let metadata: [(name: String, value: String)]
    /// The authentication token in the metadata; nil without one.
    let token: String?
    /// How long this attempt may take.
    let timeout: Duration?
    /// How long it may receive nothing, so that there is time left for another endpoint.
    var silenceTimeout: Duration?
    /// Whether it ends when its member stalls.
    var isAbandonable = true

    var client: RPCClient { endpoint.client }

    var options: CallOptions {
      var options = CallOptions(timeout: timeout.map { TimeAmount($0) }, metadata: metadata)
      options.isAbandonable = isAbandonable
      options.silenceTimeout = silenceTimeout.map { TimeAmount($0) }
      return options
    }
  }

  /// Makes a call with `body`, and retries it as far as `effect` and the deadline allow.
  ///
  /// `deadline` limits all attempts together; nil means no limit. `endpoint` is the only endpoint
  /// to use; nil allows any.
  func call<Response>(
    _ name: CallName,
    _ effect: RequestEffect,
    deadline: Duration?,
    at endpoint: String? = nil,
    _ body: (Attempt) async throws(RPCError) -> Response
  ) async throws(ClientError) -> Response {
    // The compiler copies this function for each call site, so the work is done in others.
    var call = begin(name, effect, deadline: deadline, at: endpoint)
    do throws(ClientError) {
      while true {
        let attempt = try await nextAttempt(of: &call)
        do throws(RPCError) {
          if call.hasFaults, faults?.losesWrite(isApplied: false) == true {
            throw Self.injectedFault
          }
          let response = try await body(attempt)
          if call.hasFaults, faults?.losesWrite(isApplied: true) == true {
            throw Self.injectedFault
          }
          finish(&call, at: attempt.endpoint)
          return response
        } catch {
          try await recover(&call, from: error, at: attempt.endpoint, token: attempt.token)
        }
      }
    } catch {
      call.observation?.end(error)
      throw error
    }
  }

  private static let injectedFault = RPCError(
    .unavailable("connection lost (injected by a test)"),
    mayHaveBeenProcessed: true
  )

  /// The state of a call across its attempts.
  private struct Call {
    let effect: RequestEffect
    let end: ContinuousClock.Instant?
    /// The only endpoint to use; nil allows any.
    let endpointName: String?
    let observation: CallTelemetry?
    /// Whether it is a write of keys that a test may lose.
    let hasFaults: Bool
    var backoff: RetryBackoff
    /// Keeps the connection of the current attempt open.
    var use: EndpointUse?
    var renewalCount = 0
    /// The last failure other than a timeout, and other than an unreachable endpoint after a failed TLS handshake.
    var reason: ClientError?

    var remaining: Duration? { end.map { ContinuousClock.now.duration(to: $0) } }
  }

  private func begin(
    _ name: CallName,
    _ effect: RequestEffect,
    deadline: Duration?,
    at endpoint: String?
  ) -> Call {
    Call(
      effect: effect,
      end: deadline.map { .now + $0 },
      endpointName: endpoint,
      observation: telemetry.begin(name),
      hasFaults: faults != nil && effect == .write && name.service.hasSuffix(".KV"),
      backoff: initialBackoff
    )
  }

  /// Tries endpoints until one is connected and has issued a token, if the client needs one.
  private func nextAttempt(of call: inout Call) async throws(ClientError) -> Attempt {
    while true {
      let endpoint: Endpoint
      if let name = call.endpointName {
        endpoint = try endpoints.named(name)
      } else {
        endpoint = try endpoints.next()
      }
      call.use = EndpointUse(endpoint)
      if let stalls, !endpoint.isMonitored { endpoint.monitor(with: stalls, for: self) }
      do throws(RPCError) {
        let isAlone = call.endpointName != nil || endpoints.count == 1
        if endpoint.client.state != .ready {
          try await reach(endpoint, isAlone: isAlone, within: call.remaining)
        }
        var token: String?
        if tokens != nil {
          let timeout = call.remaining.map { share(of: $0, mayTryOther: !isAlone) }
          token = try await self.token(at: endpoint, within: timeout)
        }
        if call.effect == .write, !isAlone, let stalls, stalls.isUnverified(endpoint) {
          let timeout = min(stalls.interval, call.remaining.map { $0 / 2 } ?? stalls.interval)
          guard await endpoint.check(within: timeout) == nil else {
            throw RPCError(StallPolicy.status, mayHaveBeenProcessed: false)
          }
        }
        let mayTryOther = call.effect != .write && !isAlone
        let rest: Duration? = call.remaining
        return Attempt(
          endpoint: endpoint,
          metadata: call.observation.map { metadata(token) + $0.metadata } ?? metadata(token),
          token: token,
          timeout: rest.map { share(of: $0, mayTryOther: false) },
          silenceTimeout: mayTryOther ? rest.map { share(of: $0, mayTryOther: true) } : nil,
          isAbandonable: call.endpointName == nil
        )
      } catch {
        try await recover(&call, from: error, at: endpoint, token: nil)
      }
    }
  }

  private func finish(_ call: inout Call, at endpoint: Endpoint) {
    endpoint.succeeded()
    call.use = nil
    call.observation?.end(nil)
  }

  /// Returns when the next attempt may begin, or throws the error with which the call ends.
  private func recover(
    _ call: inout Call,
    from error: RPCError,
    at endpoint: Endpoint,
    token: String?
  ) async throws(ClientError) {
    defer { call.use = nil }
    let failure = ClientError(error, call.effect, endpoint: endpoint)
    if endpoints.isClosed { throw ClientError.closed.with(failure.outcome) }
    if Task.isCancelled { throw ClientError.canceled(failure.outcome) }
    if tokens != nil, Self.isTokenProblem(failure.code), call.renewalCount < Self.tokenRenewalsMax {
      call.renewalCount += 1
      tokens?.forget(token)
      call.observation?.retried(failure)
      logger.debug("requesting a new token", metadata: ["reason": "\(failure.message)"])
      return
    }
    noteHealth(endpoint, failure)
    let isUncertain: Bool = call.effect == .write && failure.outcome != .notDone
    // A member that rejects a certificate explains the failure better than one that is down.
    let isSecondary: Bool =
      call.reason?.fault?.kind.isOfTLS == true && failure.fault?.kind.isOfTLS != true
      && failure.code == .unavailable && !error.mayHaveBeenProcessed
    guard failure.recovery.repeats(isUncertain ? .uncertainWrite : .call),
      call.remaining.map({ $0 > .zero }) ?? true
    else {
      // The error that caused the retries is more informative than the timeout.
      throw isSecondary || failure.code == .deadlineExceeded && failure.outcome == .notDone
        ? call.reason ?? failure : failure
    }
    if failure.code != .deadlineExceeded, !isSecondary { call.reason = failure }
    call.observation?.retried(failure)
    if call.backoff.isRoundOver(of: call.endpointName == nil ? endpoints.count : 1) {
      try await pause(call.backoff.nextPause(), until: call.end, after: call.reason ?? failure)
    }
  }

  /// How long a call waits for a connection to one endpoint before it goes to another.
  private static let connectPatience = Duration.milliseconds(500)

  /// Waits until the endpoint is connected, so that no request is sent to an unreachable one.
  private func reach(
    _ endpoint: Endpoint,
    isAlone: Bool,
    within rest: Duration?
  ) async throws(RPCError) {
    await endpoint.prepareConnection(within: rest)
    guard !isAlone else {
      return try await endpoint.client.connect(within: rest.map { TimeAmount(max($0, .zero)) })
    }
    let patience = min(Self.connectPatience, rest.map { max($0 / 2, .zero) } ?? .seconds(1))
    do throws(RPCError) {
      try await endpoint.client.connect(within: TimeAmount(patience))
    } catch {
      guard error.code == .deadlineExceeded else { throw error }
      throw RPCError(
        .unavailable("the connection attempt is taking too long"),
        mayHaveBeenProcessed: false
      )
    }
  }

  private func token(
    at endpoint: Endpoint,
    within timeout: Duration?
  ) async throws(RPCError) -> String? {
    guard let tokens else { return nil }
    do throws(RPCError) {
      return try await tokens.token(at: endpoint, within: timeout)
    } catch {
      // The request itself has not been sent.
      throw RPCError(error.status, mayHaveBeenProcessed: false, metadata: error.metadata)
    }
  }

  /// Makes one attempt with the client's token, which is neither repeated nor counted. Nil if it fails.
  func callOnce<Response>(
    at endpoint: Endpoint,
    within timeout: Duration,
    _ body: (Attempt) async throws -> Response
  ) async -> Response? {
    var token: String?
    do {
      token = try await self.token(at: endpoint, within: timeout)
      return try await body(
        Attempt(endpoint: endpoint, metadata: metadata(token), token: token, timeout: timeout)
      )
    } catch let error as RPCError
      where Self.isTokenProblem(ClientError(error, .read, endpoint: endpoint).code)
    {
      tokens?.forget(token)
      return nil
    } catch {
      return nil
    }
  }

  private func metadata(_ token: String?) -> [(name: String, value: String)] {
    token.map { [(name: "token", value: $0)] } ?? []
  }

  /// The timeout of one attempt: the remaining time, or half of it if another endpoint could still
  /// be tried.
  private func share(of rest: Duration, mayTryOther: Bool) -> Duration {
    max(mayTryOther ? rest / 2 : rest, .milliseconds(1))
  }

  private static func isTokenProblem(_ code: ClientError.Code) -> Bool {
    switch code {
    // `userNameEmpty`: authentication was enabled meanwhile.
    case .invalidAuthToken, .authRevisionIsOld, .userNameEmpty: true
    default: false
    }
  }

  /// Updates the endpoint's health after a failure.
  func noteHealth(_ endpoint: Endpoint, _ failure: ClientError) {
    guard failure.code != .canceled else { return }
    guard failure.recovery.avoidsMember else { return endpoint.succeeded() }
    guard endpoint.failed(at: .now) else { return }
    telemetry.count(.endpointFailures)
    logger.info(
      "endpoint failed",
      metadata: ["endpoint": "\(endpoint.name)", "reason": "\(failure.message)"]
    )
  }

  /// Waits. Throws `failure` when the deadline comes first, and `canceled`.
  private func pause(
    _ duration: Duration,
    until end: ContinuousClock.Instant?,
    after failure: ClientError
  ) async throws(ClientError) {
    if let end, .now + duration >= end { throw failure }
    guard await Background.sleep(for: duration) else { throw .canceled(failure.outcome) }
  }
}

/// When the next attempt of a call begins.
struct RetryBackoff {
  private var backoff: Backoff
  private var attemptCount = 0

  init(_ configuration: ClientConfiguration) {
    backoff = Backoff(min: configuration.backoffMin, max: configuration.backoffMax)
  }

  /// Counts an attempt; true when each of `count` endpoints has had one since the last pause.
  mutating func isRoundOver(of count: Int) -> Bool {
    attemptCount += 1
    guard attemptCount >= count else { return false }
    attemptCount = 0
    return true
  }

  mutating func nextPause() -> Duration { backoff.next() }
}
