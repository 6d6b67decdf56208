/// Whether a client can reach its cluster.
public enum ConnectionState: Hashable, Sendable {
  /// A member responds, and has a leader.
  case connected
  /// Members respond, but none of them has a leader.
  case noLeader
  /// No endpoint responds. The reason is that of one of them.
  case disconnected(reason: String)
}

/// The current state of a client's connection, and then each change; from ``Client/connectionStates``.
///
/// While a task waits for the next element, the client checks its endpoints twice a second. The sequence ends when the
/// client is closed or the task is cancelled.
public struct ConnectionStates: AsyncSequence, Sendable {
  let scope: CallScope

  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(scope: scope) }

  public struct AsyncIterator: AsyncIteratorProtocol {
    private static let interval: Duration = .milliseconds(500)

    let scope: CallScope
    var latest: ConnectionState?

    public mutating func next() async -> ConnectionState? {
      await next(isolation: nil)
    }

    public mutating func next(isolation actor: isolated (any Actor)?) async -> ConnectionState? {
      repeat {
        let state = await Self.state(of: scope.caller)
        guard !Task.isCancelled, !scope.caller.endpoints.isClosed else { return nil }
        switch (latest, state) {
        case (.connected, .connected), (.noLeader, .noLeader), (.disconnected, .disconnected): break
        default:
          latest = state
          return state
        }
      } while await scope.caller.pauses.pause(for: Self.interval)
      return nil
    }

    private static func state(of caller: CallExecutor) async -> ConnectionState {
      let timeout = caller.configuration.connectTimeout
      guard let failures = await Endpoint.failures(ofAll: caller.endpoints.current, within: timeout)
      else { return .connected }
      if failures.contains(where: { $0.code == .noLeader }) { return .noLeader }
      return .disconnected(reason: failures.first?.message ?? "")
    }
  }
}

extension Client {
  /// The current state of the connection, and then each change.
  public var connectionStates: ConnectionStates { ConnectionStates(scope: scope) }
}
