import Glibc
import MartletTerminal
import Synchronization

/// Lets tasks wait for SIGINT and SIGTERM.
final class TerminationSignal: Sendable {
  private struct State {
    var hasCome = false
    var waiters: [CheckedContinuation<Void, Never>] = []
  }

  private let state = Mutex(State())

  /// From this call on, the signals do not end the process. SIGTERM is also forwarded to a running
  /// child.
  init() {
    TerminationSignals.handle { [weak self] number in
      if number == SIGTERM { ChildProcess.terminate() }
      self?.resumeWaiters(isSignal: true)
    }
  }

  var hasCome: Bool { state.withLock { $0.hasCome } }

  private func resumeWaiters(isSignal: Bool) {
    let waiters = state.withLock { state in
      if isSignal { state.hasCome = true }
      defer { state.waiters = [] }
      return state.waiters
    }
    for waiter in waiters { waiter.resume() }
  }

  /// Returns when a signal has come or the task is cancelled.
  func wait() async {
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let isOver = state.withLock { state in
          if !state.hasCome, !Task.isCancelled { state.waiters.append(continuation) }
          return state.hasCome || Task.isCancelled
        }
        if isOver { continuation.resume() }
      }
    } onCancel: {
      resumeWaiters(isSignal: false)
    }
  }

  /// Runs `body`, and cancels it when a signal comes.
  func cancelling<Value: Sendable>(
    _ body: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    try await withThrowingTaskGroup(of: Value?.self) { group in
      group.addTask { try await body() }
      group.addTask {
        await self.wait()
        return nil
      }
      defer { group.cancelAll() }
      while let ended = try await group.next() {
        if let value = ended { return value }
        // A running child process ends by itself, so `body` is not cancelled while there is one.
        if !ChildProcess.isRunning { group.cancelAll() }
      }
      throw Failure(.error, "context canceled")
    }
  }
}
