import MartletBase
import Synchronization

/// Runs work that may block or hang, so that a hung disk or backup target holds up neither Swift's tasks nor other work. Thread-safe.
///
/// The static functions give a call or a job a thread of its own. An instance is for repeated calls with a timeout: each subject,
/// such as a disk, has one call in flight, so that retries do not pile up while it hangs.
package final class BlockingWork: Sendable {
  /// The call has not ended in time, or has not begun because earlier ones hang.
  package struct Timeout: Error, CustomStringConvertible {
    let subject: String

    package var description: String { "\(subject) does not respond" }
  }

  private static let subjectsMax: Int = 32

  /// The subjects that have a call in flight, each with the callers that wait for their turn.
  private let queues = Mutex<[String: [OneShot<Bool>]]>([:])

  package init() {}

  /// Runs `body` on a thread that is not joined. Throws its error, `ThreadError` or `Timeout`.
  package func run<Value: Sendable>(
    name: String,
    about subject: String,
    within timeout: Duration,
    _ body: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    try await ask(subject, within: timeout) { try await Self.run(name: name, body) }
  }

  /// The same for work that suspends while another thread does it. `body` is never cancelled.
  package func ask<Value: Sendable>(
    _ subject: String,
    within timeout: Duration,
    _ body: @escaping @Sendable () async throws -> Value
  ) async throws -> Value {
    try await withTimeout(timeout) { [self] () async throws -> Value in
      guard await takeTurn(subject) else { throw Timeout(subject: subject) }
      let outcome = OneShot<Result<Value, any Error>>()
      Task {
        do {
          outcome.give(.success(try await body()))
        } catch {
          outcome.give(.failure(error))
        }
        endTurn(subject)
      }
      return try await outcome.wait(ifCancelled: .failure(Timeout(subject: subject))).get()
    }
  }

  private func takeTurn(_ subject: String) async -> Bool {
    let turn = OneShot<Bool>()
    queues.withLock { queues in
      if let waiting = queues[subject] {
        queues[subject] = waiting.filter { !$0.isGiven } + [turn]
      } else if queues.count < Self.subjectsMax {
        queues[subject] = []
        turn.give(true)
      } else {
        turn.give(false)
      }
    }
    return await turn.wait(ifCancelled: false)
  }

  private func endTurn(_ subject: String) {
    // Outside the lock, because a caller's cancellation handler may be giving its own value.
    while let next = takeWaiter(subject), !next.offer(true) {}
  }

  /// Nil if there is none, which also frees the subject.
  private func takeWaiter(_ subject: String) -> OneShot<Bool>? {
    queues.withLock { queues in
      guard queues[subject]?.isEmpty == false else {
        queues[subject] = nil
        return nil
      }
      return queues[subject]?.removeFirst()
    }
  }
}
