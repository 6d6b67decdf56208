import MartletLog
import MartletReplica
import MartletThreads

/// The threads that run the log's syncs while these overlap. On a fast disk they stay asleep.
final class LogSyncPool: Sendable {
  struct Job: Sendable {
    let sync: LogSync<PosixFileSystem>
    /// The size of the writes that were appended for this sync.
    let byteCount: Int

    func run() -> Completion {
      let start = MonotonicTime.now
      let error = sync.run()
      return Completion(
        id: sync.id,
        byteCount: byteCount,
        error: error,
        nanoseconds: MonotonicTime.now.nanoseconds(since: start)
      )
    }
  }

  struct Completion: Sendable {
    let id: UInt64
    let byteCount: Int
    let error: LogError?
    let nanoseconds: UInt64
  }

  private let jobs = Mailbox<Job>()
  private let threads: [WorkerThread]

  /// `complete` is called on the thread that ran the job.
  init(complete: @escaping @Sendable (Completion) -> Void) {
    let jobs = jobs
    threads = (0..<SyncPacer.syncsMax).map { _ in
      WorkerThread(name: LogWriter.threadName) {
        while let job = jobs.takeOne() { complete(job.run()) }
      }
    }
  }

  func post(_ job: Job) {
    jobs.post(job)
  }

  /// Ends the threads. All jobs must have completed.
  func stop() {
    jobs.close()
    for thread in threads { thread.join() }
  }
}
