import MartletReplica
import MartletThreads
import Synchronization

/// The way into the replica. It exists before the replica does, and keeps what comes early.
final class ReplicaInbox: Sendable {
  let mailbox = Mailbox<ReplicaThread.Input>()
  private let loop = Mutex<ReplicaLoop?>(nil)

  func install(_ loop: ReplicaLoop) {
    self.loop.withLock { $0 = loop }
  }

  /// Processes an input on the calling thread if the replica has nothing else to do, or else leaves it to the
  /// replica's thread. The caller must not hold a lock that a turn's effects need. Returns false when the
  /// replica has stopped.
  @discardableResult
  func process(_ input: ReplicaThread.Input) -> Bool {
    guard mailbox.leave(input) else { return false }
    if loop.withLock({ $0 })?.runHere() != true { mailbox.wake() }
    return true
  }

  /// Rejects further inputs, and takes the unprocessed ones.
  func close(_ rest: inout [ReplicaThread.Input]) {
    mailbox.close()
    mailbox.takeAll(into: &rest)
    loop.withLock { $0 = nil }
  }
}

extension Mailbox<ReplicaThread.Input> {
  /// Posts the input that `input` makes from a callback, and suspends until the replica calls it. Returns `stopped`
  /// when the replica accepts no more input.
  func ask<Result: Sendable>(
    ifStopped stopped: Result,
    _ input: (@escaping @Sendable (Result) -> Void) -> ReplicaThread.Input
  ) async -> Result {
    await withCheckedContinuation { continuation in
      if !post(input { continuation.resume(returning: $0) }) {
        continuation.resume(returning: stopped)
      }
    }
  }

  /// Suspends until the replica responds. Returns nil when it has stopped.
  func call<Response>(_ call: ReplicaCall<Response>) async -> Response? {
    await ask(ifStopped: nil) { .call(call.responding(to: $0)) }
  }
}
