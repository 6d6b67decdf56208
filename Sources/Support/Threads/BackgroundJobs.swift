import Synchronization

/// Owns the background jobs of a process: they run in one task group, and are cancelled and awaited together.
/// Thread-safe.
package final class BackgroundJobs: Sendable {
  /// A job returns when its task is cancelled, after its work in flight has ended. It may return earlier.
  package typealias Job = @Sendable () async -> Void

  private let group = Mutex<Task<Void, Never>?>(nil)

  package init() {}

  /// Call it once, before `cancel` or `stop`.
  package func start(_ jobs: [Job]) {
    group.withLock { group in
      precondition(group == nil, "the background jobs were started twice")
      group = Task.detached {
        await withDiscardingTaskGroup { group in
          for job in jobs { group.addTask(operation: job) }
        }
      }
    }
  }

  /// Tells the jobs to end, without waiting for them.
  package func cancel() {
    group.withLock { $0 }?.cancel()
  }

  /// Cancels the jobs and suspends until all have returned.
  package func stop() async {
    cancel()
    await group.withLock { $0 }?.value
  }
}

extension Task<Never, Never> {
  /// Sleeps between two rounds of a job. Returns false when the task is cancelled.
  package static func pause(for duration: Duration) async -> Bool {
    (try? await sleep(for: duration)) != nil
  }
}
