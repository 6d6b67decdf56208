package import MartletBase
import Synchronization

// The flusher's side of the storage: the end of a flush, and the deletion of compacted revisions.
extension TieredStorage {
  /// The work that remains after `commitDeletions`.
  package enum DeletionProgress: Equatable, Sendable {
    /// No deletion is due.
    case idle
    /// More deletions are due: call again, after a pause if others need the disk.
    case more
    /// A reader that began before the compaction has not ended yet.
    case waitingForReaders
  }

  func isNext(_ job: FlushJob) -> Bool {
    shared.withLock { $0.jobs.first === job }
  }

  /// Drops the memtable of a job whose `run()` succeeded; its deletions become due. Flusher only.
  package func finish(_ job: FlushJob) {
    // The job still refers to the table, so its memory is not freed under the lock.
    shared.withLock { shared in
      guard shared.jobs.first === job else { return }  // void since an install
      precondition(job.committed, "finish of a flush job that did not run")
      shared.jobs.removeFirst()
      shared.ready += job.deletions
      guard let table = job.table else { return }
      let old = shared.list
      precondition(old.tables.first === table)
      shared.list = TableList(Array(old.tables.dropFirst()))
      sealedByteCount.subtract(table.bytes, ordering: .relaxed)
      sealedMemoryByteCount.subtract(table.bytes - table.borrowedBytes, ordering: .relaxed)
      noteUsage { usage in
        usage.sealed -= table.bytes
        usage.flushed = base.bytesInUse
      }
    }
    pool.trim()
    job.table = nil
    let remaining = usage.withLock { $0.sealed + $0.active }
    let isDue = heapTrimPolicy.withLock {
      $0.noteFlush(bytes: job.bytes, remainingBytes: remaining)
    }
    if isDue { Heap.trim() }
  }

  /// Notes that the caller has freed memory at once. If it is much, a later flush returns it to the system. Any thread.
  package func noteFreed(bytes: Int) {
    guard bytes >= memory.trimmedBacklogBytesMin else { return }
    heapTrimPolicy.withLock { $0.noteFreed(bytes: bytes) }
  }

  /// Queues the deletion of revisions that the index no longer names; `TieredStorage` describes the rules.
  /// Any thread may call it.
  ///
  /// `commitDeletions` deletes them some time after a job that is sealed later than this call. Does nothing unless `isValid`
  /// returns true; an install after that call forgets the deletions.
  package func delete(_ revisions: [ChangeRevision], if isValid: () -> Bool = { true }) {
    guard !revisions.isEmpty else { return }
    let epoch = epoch.add(1, ordering: .sequentiallyConsistent).newValue
    let deletions = Deletions(ascending: revisions.sorted(), epoch: epoch)
    shared.withLock { if isValid() { $0.unsealed.append(deletions) } }
  }

  /// How many revisions wait to be deleted, including those that wait for a seal. Any thread may ask.
  package var waitingDeletions: Int {
    shared.withLock { shared in
      let inJobs = shared.jobs.lazy.flatMap(\.deletions)
      return (shared.unsealed + inJobs + shared.ready).reduce(0) { $0 + $1.count }
    }
  }

  /// Deletes up to `countMax` revisions that are due, or packs what deletions have left, in one durable transaction. Flusher only.
  ///
  /// When it throws nothing was deleted, and it can be called again.
  package func commitDeletions(
    countMax: Int = 10_000,
    quotaBytes: Int? = nil
  ) throws(StorageError) -> DeletionProgress {
    try commits.withLock { _ throws(StorageError) in
      defer { noteFlushed() }
      let ready: [Deletions] = shared.withLock { $0.ready }
      guard !ready.isEmpty else {
        return try base.packSparseRecords(quotaBytes: quotaBytes) ? .more : .idle
      }
      // A large compaction arrives in batches by key, each of which is scattered over the same pages. Deleting in ascending order
      // also keeps a tombstone until the older revisions of its key are gone.
      let oldest = oldestReaderEpoch()
      var due = [Deletions](ready.prefix { $0.epoch <= oldest })
      let next: [ChangeRevision] = due.takeLowest(countMax: countMax)
      guard !next.isEmpty else { return .waitingForReaders }
      try base.commit(RevisionBatch(deletions: next[...]))
      let mayPack = base.indexBytes > 0
      return shared.withLock { shared in
        shared.ready.replaceSubrange(..<due.count, with: due.filter { $0.count > 0 })
        return shared.ready.isEmpty && !mayPack ? .idle : .more
      }
    }
  }

  /// Changes metadata that no job in progress contains, in one durable transaction. Does nothing unless `isValid` returns
  /// true; no install happens between that call and the commit. Flusher only.
  package func commit(metadata: MetadataChanges, if isValid: () -> Bool) throws(StorageError) {
    try commits.withLock { _ throws(StorageError) in
      guard isValid() else { return }
      try base.commit(RevisionBatch(metadata: metadata))
      noteFlushed()
    }
  }

  /// The epoch in which the reader that has been in use longest began, or the highest possible epoch when no
  /// reader is in use.
  func oldestReaderEpoch() -> UInt64 {
    shared.withLock { shared in
      var oldest = UInt64.max
      for slot in shared.readers {
        let epoch = slot.epoch.load(ordering: .sequentiallyConsistent)
        if epoch != ReaderSlot.idle { oldest = min(oldest, epoch) }
      }
      return oldest
    }
  }
}
