import MartletBase

/// Runs work that reads a backup on a thread of its own.
package enum BlockingWork {
  /// How long cancelled work may take to return. A read from a hung network file system never does.
  private static let abandonAfter = Duration.seconds(2)

  /// Cancelling the task calls `interrupt`. If `body` does not return soon after that, its thread is abandoned, and this
  /// throws `CancellationError`.
  package static func run<Value: Sendable>(
    name: String,
    interrupt: @Sendable () -> Void = {},
    _ body: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    let result = OneShot<Result<Value, any Error>>()
    WorkerThread(name: name) { result.give(Result { try body() }) }.detach()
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
}
