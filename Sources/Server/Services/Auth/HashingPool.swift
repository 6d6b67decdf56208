import DequeModule
import Glibc
import MartletThreads
import Synchronization

/// The threads of `PasswordHasher`, which take jobs from one queue.
///
/// Threads with the normal priority are preferred, so that a single login is fast on a busy machine. The others work only
/// during a burst, and mostly get processor time that other requests do not need.
package final class HashingPool: Sendable {
  package typealias Job = @Sendable () -> Void

  /// Added to the nice value of a low-priority thread. It then gets about a tenth of a busy processor, so that a hash
  /// which it has begun still finishes well within a client's timeout.
  package static let niceIncrement: Int32 = 10

  private struct State {
    var jobs: Deque<Job> = []
    var runningCount = 0
    /// The threads that sleep and have not been woken, by priority.
    var idleCounts: [Int]
    var isStopped = false
  }

  private final class Shared: Sendable {
    let state: Mutex<State>
    /// By priority: normal, then low.
    let wakeUps = [Mailbox<Void>(), Mailbox<Void>()]

    init(threadCounts: [Int]) {
      state = Mutex(State(idleCounts: threadCounts))
    }

    /// The body of a thread.
    func work(priority: Int) {
      // On Linux this affects only the calling thread. If it is denied, the thread keeps the normal priority.
      if priority > 0 { _ = nice(HashingPool.niceIncrement) }
      while wakeUps[priority].takeOne() != nil {
        var hasFinishedJob = false
        while let job = nextJob(priority: priority, hasFinishedJob: hasFinishedJob) {
          job()
          hasFinishedJob = true
        }
      }
    }

    /// Takes the oldest job, or counts the calling thread as idle.
    private func nextJob(priority: Int, hasFinishedJob: Bool) -> Job? {
      state.withLock { state in
        if hasFinishedJob { state.runningCount -= 1 }
        guard !state.isStopped, let job = state.jobs.popFirst() else {
          state.idleCounts[priority] += 1
          return nil
        }
        state.runningCount += 1
        return job
      }
    }
  }

  private let shared: Shared
  private let threads: [WorkerThread]
  private let jobsMax: Int

  /// `jobsMax` limits the jobs that wait or run.
  package init(normalThreads: Int, lowPriorityThreads: Int, jobsMax: Int) throws {
    let shared = Shared(threadCounts: [normalThreads, lowPriorityThreads])
    self.shared = shared
    self.jobsMax = jobsMax
    threads = try WorkerThread.pool(
      of: normalThreads + lowPriorityThreads,
      name: { "martlet-hash-\($0)" },
      stop: { for mailbox in shared.wakeUps { mailbox.close() } },
      body: { number in
        shared.work(priority: number < normalThreads ? 0 : 1)
      }
    )
  }

  /// Returns false when there are too many jobs, or after `stop`.
  package func submit(_ job: @escaping Job) -> Bool {
    let (isAccepted, priority) = shared.state.withLock { state -> (Bool, Int?) in
      guard !state.isStopped, state.jobs.count + state.runningCount < jobsMax else {
        return (false, nil)
      }
      state.jobs.append(job)
      let priority = state.idleCounts.firstIndex { $0 > 0 }
      if let priority { state.idleCounts[priority] -= 1 }
      return (true, priority)
    }
    if let priority { shared.wakeUps[priority].post(()) }
    return isAccepted
  }

  /// Waits for the running jobs. Queued jobs never run.
  package func stop() {
    shared.state.withLock { $0.isStopped = true }
    for mailbox in shared.wakeUps { mailbox.close() }
    for thread in threads { thread.join() }
  }
}
