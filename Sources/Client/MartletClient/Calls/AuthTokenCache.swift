import MartletBase
import MartletProto
import MartletRPC
import NIOCore
import Synchronization

/// Caches the authentication token of the client's user. Concurrent calls share one token request.
final class AuthTokenCache: Sendable {
  /// The timeout of a token request. The server's password check is deliberately slow.
  static let timeout = Duration.seconds(10)

  private typealias Answer = Result<String?, RPCError>
  private typealias Exchange = Task<Answer, Never>

  private enum State {
    case unknown
    case asking(Exchange, at: ObjectIdentifier)
    /// nil: authentication is disabled.
    case known(String?)
  }

  private let credentials: ClientConfiguration.Credentials
  private let state = Mutex(State.unknown)

  init(_ credentials: ClientConfiguration.Credentials) {
    self.credentials = credentials
  }

  /// The token, requested from the endpoint if there is none yet; nil when authentication is
  /// disabled. Other calls may wait for the same request, so it outlives `timeout` and the
  /// cancellation of this task.
  func token(at endpoint: Endpoint, within timeout: Duration?) async throws(RPCError) -> String? {
    if let token = credentials.token { return token }
    let current = state.withLock { state in
      if case .unknown = state {
        state = .asking(
          Background.task { await self.ask(endpoint) },
          at: ObjectIdentifier(endpoint)
        )
      }
      return state
    }
    switch current {
    case .known(let token): return token
    case .asking(let exchange, let asked):
      let end: ContinuousClock.Instant? = timeout.map { .now + $0 }
      let answer = await Self.answer(of: exchange, within: timeout)
      guard case .failure(let error) = answer, error.code == .unavailable,
        asked != ObjectIdentifier(endpoint)
      else { return try answer.get() }
      // Another endpoint's failure says nothing about this one.
      return try await token(at: endpoint, within: end.map { $0 - .now })
    case .unknown: preconditionFailure("a token request was just started")
    }
  }

  /// Discards a token that the server has rejected, so that the next call requests a new one.
  func forget(_ token: String?) {
    state.withLock { state in
      if case .known(let known) = state, known == token { state = .unknown }
    }
  }

  private func ask(_ endpoint: Endpoint) async -> Answer {
    let request = Etcdserverpb.AuthenticateRequest(
      name: credentials.username,
      password: credentials.password
    )
    let use = EndpointUse(endpoint)
    let result: Answer
    do throws(RPCError) {
      var options = CallOptions(timeout: TimeAmount(Self.timeout))
      options.isAbandonable = true
      let response = try await AuthClient(endpoint.client).authenticate(request, options: options)
      result = .success(response.token)
    } catch {
      let isNotEnabled = ClientError(error, .read, endpoint: nil).code == .authNotEnabled
      result = isNotEnabled ? .success(nil) : .failure(error)
    }
    withExtendedLifetime(use) {}
    state.withLock { state in
      switch result {
      case .success(let token): state = .known(token)
      case .failure: state = .unknown
      }
    }
    return result
  }
}

extension AuthTokenCache {
  /// Waits for the shared token request, until the timeout or the task's cancellation.
  private static func answer(of exchange: Exchange, within timeout: Duration?) async -> Answer {
    let first = OneShot<Answer>()
    let answering = Background.task { first.give(await exchange.value) }
    let timing: Scheduled<Void>? = timeout.map {
      Background.schedule(after: $0) {
        first.give(.failure(RPCError(.deadlineExceeded, mayHaveBeenProcessed: false)))
      }
    }
    defer {
      answering.cancel()
      timing?.cancel()
    }
    return await withTaskCancellationHandler {
      await first.wait()
    } onCancel: {
      first.give(.failure(RPCError(.canceled, mayHaveBeenProcessed: false)))
    }
  }
}
