package import MartletBase
import Synchronization

/// A sealed memtable and the metadata of its state, to be written to the store below the memtables.
///
/// The flusher calls `run()` until it does not throw, then `TieredStorage.finish(_:)`, job by job in the
/// order of the seals. The storage must outlive its jobs.
package final class FlushJob: @unchecked Sendable {
  // Safe to share: only the flusher changes fields. It changes `deletions` under the storage's lock, because
  // other threads count them.
  private unowned let storage: TieredStorage
  /// Nil without revisions, and once the job is finished.
  var table: Memtable?
  package let metadata: MetadataChanges
  /// How much memory `TieredStorage.finish(_:)` frees, in bytes.
  package let bytes: Int
  let installs: Int
  var deletions: [Deletions]
  var committed = false

  init(
    storage: TieredStorage,
    table: Memtable?,
    metadata: MetadataChanges,
    deletions: [Deletions],
    installs: Int
  ) {
    self.storage = storage
    self.table = table
    bytes = table?.bytes ?? 0
    self.metadata = metadata
    self.deletions = deletions
    self.installs = installs
  }

  /// Commits revisions and metadata in one durable transaction. Flusher only.
  ///
  /// When it throws nothing was committed, and it can be called again. A job that
  /// `TieredStorage.install(from:)` made void does nothing. `compressed` spares it the compression of those revisions.
  package func run(compressed: CompressedValues? = nil) throws(StorageError) {
    try storage.commits.withLock { installs throws(StorageError) in
      guard installs == self.installs, !committed else { return }
      precondition(storage.isNext(self), "flush jobs must be run in the order of their seals")
      let skipped = takeSkipped()
      var batch = RevisionBatch(
        metadata: metadata,
        deletions: [],
        table: table,
        skipped: skipped.revisions
      )
      batch.compressed = compressed
      try storage.base.commit(batch)
      storage.shared.withLock { _ in deletions = skipped.remaining }
      committed = true
    }
  }

  /// Splits the deletions into revisions that this job need not write at all, because no reader can name them
  /// any more, and the rest.
  private func takeSkipped() -> (revisions: [ChangeRevision], remaining: [Deletions]) {
    guard let table, table.count > 0, !deletions.isEmpty else { return ([], deletions) }
    // A tombstone must be stored before it goes: without it, older revisions of its key that are
    // stored already would come back to life should the process die before they are deleted.
    func isSkippable(_ revision: ChangeRevision) -> Bool {
      table.find(revision).map { !$0.tombstone } ?? false
    }
    let oldest = storage.oldestReaderEpoch()
    var skipped: [ChangeRevision] = []
    var remaining: [Deletions] = []
    for batch in deletions {
      guard batch.epoch <= oldest else {
        remaining.append(batch)
        continue
      }
      skipped += batch.revisions.filter(isSkippable)
      let rest = batch.revisions.filter { !isSkippable($0) }
      if !rest.isEmpty { remaining.append(Deletions(revisions: rest, epoch: batch.epoch)) }
    }
    skipped.sort()
    return (skipped, remaining)
  }
}

/// Revisions that compaction took out of the index, and the epoch from which on no reader that
/// begins can name them.
struct Deletions: Sendable {
  var revisions: [ChangeRevision]
  let epoch: UInt64
  /// How many of `revisions`, counted from the front, have been deleted durably.
  var done = 0

  init(revisions: [ChangeRevision], epoch: UInt64) {
    self.revisions = revisions
    self.epoch = epoch
  }
}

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

  private static let mergedBatchesMax = 16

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
    guard bytes >= HeapTrimPolicy.backlogBytesMin else { return }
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
    let deletions = Deletions(revisions: revisions.sorted(), epoch: epoch)
    shared.withLock { if isValid() { $0.unsealed.append(deletions) } }
  }

  /// How many revisions wait to be deleted, including those that wait for a seal. Any thread may ask.
  package var waitingDeletions: Int {
    shared.withLock { shared in
      let inJobs = shared.jobs.lazy.flatMap(\.deletions)
      return (shared.unsealed + inJobs + shared.ready).reduce(0) {
        $0 + $1.revisions.count - $1.done
      }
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
      let ready = shared.withLock { Array($0.ready.prefix(Self.mergedBatchesMax)) }
      guard !ready.isEmpty else {
        return try base.packSparseRecords(quotaBytes: quotaBytes) ? .more : .idle
      }
      // A large compaction arrives in batches by key, each of which is scattered over the same pages. Deleting in ascending order
      // also keeps a tombstone until the older revisions of its key are gone.
      let oldest = oldestReaderEpoch()
      let heads = ready.prefix { $0.epoch <= oldest }.map {
        $0.revisions[$0.done...].prefix(countMax)
      }
      let next = heads.joined().sorted().prefix(countMax)
      guard let last = next.last else { return .waitingForReaders }
      try base.commit(RevisionBatch(deletions: next))
      let mayPack = base.indexBytes > 0
      return shared.withLock { shared in
        for (place, head) in heads.enumerated() {
          shared.ready[place].done = head.partitionPoint { $0 > last }
        }
        shared.ready.removeAll { $0.done == $0.revisions.count }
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
