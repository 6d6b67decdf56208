import MartletInjection
package import MartletStorage
import Synchronization

// Moving what was applied to the disk.
extension Store {
  /// Closes the memtable, together with `metadata` and the store's own state, which are stored in
  /// the same transaction. Apply thread, between batches. Returns nil when there is nothing to do.
  package func seal(metadata: MetadataChanges) -> FlushJob? {
    isFlushWanted.store(false, ordering: .releasing)
    var state = StoredState()
    state.current = current
    state.compacted = compacted
    state.compactionFinished = compactionFinished.load(ordering: .acquiring)
    state.stateHash = stateHash
    lock.lockForWriting()
    origins.releaseRecords(through: flushedRevision.load(ordering: .acquiring))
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
      flushedRevision.store(state.current, ordering: .releasing)
    }
  }

  /// Bytes in the memtable that is being filled. Apply thread.
  package var activeBytes: Int { storage.activeBytes }

  /// Bytes applied but not yet below the memtables. Apply thread.
  package var unflushedBytes: Int { storage.activeBytes + storage.sealedBytes }

  /// The part of `unflushedBytes` for which writes have to wait. It excludes the tombstones whose keys are borrowed, which take far
  /// less memory than the index does for these keys. Apply thread.
  package var backlogBytes: Int { storage.memoryBytes }

  /// Whether a compaction waits for a seal: storage deletes revisions only once what supersedes
  /// them is on the disk too. Seal soon, however little there is to flush. Any thread.
  package var wantsFlush: Bool { isFlushWanted.load(ordering: .acquiring) }
}
