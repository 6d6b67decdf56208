extension WorkerThread {
  /// Runs the blocking body of a background job on a new thread, and returns when it has ended. Cancelling the task
  /// closes `mailbox`, which tells the body to end.
  package static func run(
    name: String,
    closing mailbox: Mailbox<Void>,
    _ body: @escaping @Sendable () -> Void
  ) async {
    await withTaskCancellationHandler {
      await withCheckedContinuation { (ended: CheckedContinuation<Void, Never>) in
        WorkerThread(name: name) {
          body()
          ended.resume()
        }.detach()
      }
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
