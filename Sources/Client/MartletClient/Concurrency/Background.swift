import MartletBase
import MartletRPC
import NIOCore
import NIOPosix

/// The library's own thread, for all that the renewal of a lease needs. The application may keep Swift's threads busy, on
/// which ordinary tasks run, and so do the timers of `Task.sleep`.
enum Background {
  private static let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  private static let eventLoop: any EventLoop = group.next()
  private static let executor = EventLoopTaskExecutor(eventLoop)

  /// Starts the thread. Later, the process may have no free file descriptor for it.
  static func prepare() {
    _ = executor
  }

  @discardableResult
  static func task<Value: Sendable>(
    _ body: @escaping @Sendable () async -> Value
  ) -> Task<Value, Never> {
    Task(executorPreference: executor, operation: body)
  }

  static func schedule(
    after duration: Duration,
    _ body: @escaping @Sendable () -> Void
  ) -> Scheduled<Void> {
    eventLoop.scheduleTask(in: TimeAmount(max(duration, .zero)), body)
  }

  /// False if the task is cancelled.
  @discardableResult
  static func sleep(for duration: Duration) async -> Bool {
    await OneShot<Void>().wait(atMost: duration)
    return !Task.isCancelled
  }
}

extension OneShot<Void> {
  /// Also ends after `duration`, unless that is nil, and when the task is cancelled.
  func wait(atMost duration: Duration?) async {
    let timer: Scheduled<Void>? = duration.map { Background.schedule(after: $0) { self.give() } }
    defer { timer?.cancel() }
    await withTaskCancellationHandler {
      await wait()
    } onCancel: {
      give()
    }
  }
}
