import Glibc
import NIOEmbedded

/// Runs all tasks and the event loop on the fuzzer's thread, so that an input determines what happens.
final class SingleThread: TaskExecutor, @unchecked Sendable {
  static let shared = SingleThread()

  let eventLoop = EmbeddedEventLoop()
  private var jobs: [UnownedJob] = []

  private init() {
    typealias Hook = @convention(c) (UnsafeRawPointer, UnsafeRawPointer) -> Void
    guard let hook = dlsym(nil, "swift_task_enqueueGlobal_hook") else {
      fatalError("the Swift runtime has no hook for its global executor")
    }
    hook.assumingMemoryBound(to: Hook?.self).pointee = { job, _ in
      SingleThread.shared.enqueue(unsafeBitCast(job, to: UnownedJob.self))
    }
  }

  func enqueue(_ job: UnownedJob) {
    jobs.append(job)
  }

  /// Returns when everything waits for input.
  func run() {
    eventLoop.run()
    while !jobs.isEmpty {
      jobs.removeFirst().runSynchronously(on: asUnownedTaskExecutor())
      eventLoop.run()
    }
  }
}
