import MartletMVCC
import MartletStorage
import MartletThreads
import Synchronization

/// Writes one memtable of a replay and removes compacted revisions on another thread, while the replay fills the next
/// memtable. Unlike a member's `StoreQueue`, it neither pauses nor retries.
final class ReplayFlusher {
  private final class Outcome: Sendable {
    /// Whether compacted revisions remain.
    let value = Mutex<Result<Bool, StorageError>>(.success(false))
  }

  private static let compactionStepKeys = 10_000

  private let store: Store
  private let storage: any RevisionStorage
  private var running: (thread: WorkerThread?, outcome: Outcome)?
  /// Whether compacted revisions remained at the last `wait`. Their removal needs another flush.
  private(set) var isCompacting = false

  init(_ store: Store, over storage: any RevisionStorage) {
    self.store = store
    self.storage = storage
  }

  /// Must be followed by `wait`. Without a job, it only removes revisions.
  func begin(_ job: FlushJob?) {
    precondition(running == nil, "a flush is in progress")
    let outcome = Outcome()
    let flush: @Sendable () -> Void = { [store, storage] in
      let result = Result { () throws(StorageError) in try Self.run(job, of: store) }
      storage.dropResidentPages()
      outcome.value.withLock { $0 = result }
    }
    let thread: WorkerThread? = try? WorkerThread(name: "martlet-store", flush)
    if thread == nil { flush() }
    running = (thread, outcome)
  }

  func wait() throws(StorageError) {
    guard let (thread, outcome) = running.take() else { return }
    thread?.join()
    isCompacting = try outcome.value.withLock { $0 }.get()
  }

  private static func run(_ job: FlushJob?, of store: Store) throws(StorageError) -> Bool {
    if let job {
      try job.run()
      store.finish(job)
    }
    while try store.compactionStep(limit: compactionStepKeys) {
      if store.isCompactionWaiting { return true }
    }
    return false
  }
}
