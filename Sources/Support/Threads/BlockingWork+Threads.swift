import MartletBase

// Single calls and periodic jobs, each on a thread of its own.
extension BlockingWork {
  /// How long cancelled work may take to return. A read from a hung network file system never does.
  private static let abandonAfter: Duration = .seconds(2)
  private static let threadRetryPause: Duration = .milliseconds(200)

  /// Throws the error of `body`, or `ThreadError`. Cancelling the task calls `interrupt`. If `body` does not return soon after
  /// that, its thread is abandoned, and this throws `CancellationError`.
  package static func run<Value: Sendable>(
    name: String,
    interrupt: @Sendable () -> Void = {},
    _ body: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    let result = OneShot<Result<Value, any Error>>()
    try WorkerThread(name: name) { result.give(Result { try body() }) }.detach()
    return try await withTaskCancellationHandler {
      await result.wait()
    } onCancel: {
      interrupt()
      Task {
        _ = await Task.pause(for: abandonAfter)
        result.give(.failure(CancellationError()))
      }
    }.get()
  }

  /// For work that must be done, and that may take any time: it waits until a thread can be created, and ignores cancellation.
  package static func runToEnd<Value: Sendable>(
    name: String,
    _ body: @escaping @Sendable () -> Value
  ) async -> Value {
    let result = OneShot<Value>()
    while true {
      do throws(ThreadError) {
        try WorkerThread(name: name) { result.give(body()) }.detach()
        return await result.wait()
      } catch {
        // A task of its own, because a cancelled one does not sleep.
        _ = await Task { await Task.pause(for: threadRetryPause) }.value
      }
    }
  }

  /// Runs the body of a periodic background job, and returns when it has ended. Cancelling the task closes `mailbox`, which tells
  /// the body to end.
  package static func runJob(
    name: String,
    closing mailbox: Mailbox<Void>,
    _ body: @escaping @Sendable () -> Void
  ) async {
    await withTaskCancellationHandler {
      await runToEnd(name: name, body)
    } onCancel: {
      mailbox.close()
    }
  }
}

extension Mailbox<Void> {
  /// Blocks until the time has passed or something is posted. Returns false once the mailbox is closed.
  package func sleep(nanoseconds: UInt64) -> Bool {
    var posts: [Void] = []
    takeAll(into: &posts, until: MonotonicTime.now.advanced(byNanoseconds: nanoseconds))
    return !hasClosed
  }
}
