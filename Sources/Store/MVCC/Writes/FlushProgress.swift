import MartletInjection
package import MartletStorage
import Synchronization

/// The state of the flushes that the apply thread and the flush thread share. Thread-safe.
struct FlushProgress: ~Copyable {
  private let flushed = Atomic<Int64>(0)
  private let requested = Atomic<Bool>(false)

  /// The newest revision of the last finished flush.
  var flushedRevision: Int64 { flushed.load(ordering: .acquiring) }

  fileprivate var isRequested: Bool { requested.load(ordering: .acquiring) }

  /// Asks the apply thread for a seal, which a compaction needs.
  func request() { requested.store(true, ordering: .releasing) }

  fileprivate func noteSeal() { requested.store(false, ordering: .releasing) }

  fileprivate func noteFlush(through revision: Int64) {
    flushed.store(revision, ordering: .releasing)
  }
}

// Flushes, which move the memtables to the disk.
extension Store {
  /// Closes the memtable, together with `metadata` and the store's own state, which are stored in
  /// the same transaction. Apply thread, between batches. Returns nil when there is nothing to do.
  package func seal(metadata: MetadataChanges) -> FlushJob? {
    flushes.noteSeal()
    var state = StoredState()
    state.current = current
    state.compacted = compacted
    state.compactionFinished = compactor.finished
    state.stateHash = stateHash
    lock.lockForWriting()
    origins.releaseRecords(through: flushes.flushedRevision)
    let changes: MetadataChanges = origins.takeChanges()
    lock.unlock()
    var metadata: MetadataChanges =
      InjectedBug.originsNotStored.isOn ? metadata : metadata + changes
    let ranges = rangeCompactions.all
    if !ranges.isEmpty {
      metadata.append((RangeCompaction.metadataKey, RangeCompaction.encoded(ranges)))
    }
    return storage.seal(metadata: metadata + [(StoredState.key, state.encoded())])
  }

  /// Notes that a job's `run` succeeded. Jobs finish in the order they were sealed. Flush
  /// thread.
  package func finish(_ job: FlushJob) {
    storage.finish(job)
    let state = job.metadata.last { $0.key == StoredState.key }?.value
    if let state = state.flatMap(StoredState.init(decoding:)) {
      flushes.noteFlush(through: state.current)
    }
  }

  /// Bytes in the memtable that is being filled. Apply thread.
  package var activeBytes: Int { storage.activeBytes }

  /// Bytes applied but not yet below the memtables. Apply thread.
  package var unflushedBytes: Int { storage.activeBytes + storage.sealedBytes }

  /// The part of `unflushedBytes` for which writes have to wait. It excludes the tombstones whose keys are borrowed, which take far
  /// less memory than the index does for these keys. Apply thread.
  package var backlogBytes: Int { storage.memoryBytes }

  /// Whether a compaction waits for a seal: storage deletes a revision only once the change that supersedes it is on the disk.
  /// The owner should then seal soon, however little there is to flush. Any thread.
  package var wantsFlush: Bool { flushes.isRequested }

  /// Requests a flush if the memtable has borrowed keys, because a compaction has to wait for them. Apply thread.
  func releaseBorrowedKeysSoon() {
    if storage.hasActiveRun { flushes.request() }
  }
}
