package import MartletBase
package import MartletStorage
import Synchronization

/// The flush worker's progress in removing the revisions that a compaction made unreachable.
struct CompactionProgress {
  enum Phase {
    case idle
    /// Going through the index.
    case index(from: CompactionCursor?)
    /// Going through the keys of a range compaction in the index.
    case range(RangeCompaction, from: CompactionCursor)
    /// Waiting until storage has deleted what the index dropped, and pruning the origins of that.
    case storage
  }

  var phase = Phase.idle
  /// Whether the work on the index pauses until storage has deleted what was dropped so far.
  var isDraining: Bool = false
  /// Whether the last step could do nothing: for a read that began before the compaction, or for a flush.
  var isWaiting = false
  var target: Int64 = -1
  /// Dropped from the index and not handed to storage yet.
  var dropped: [ChangeRevision] = []
  /// The store's generation when the work began.
  var generation = 0
  /// The range compactions whose revisions have been dropped from the index.
  var finishedRanges: [RangeCompaction] = []
}

/// Bounds the memory of a compaction's revisions on their way from the index to the file.
package struct CompactionLimits: Sendable {
  /// They are handed to storage, which sorts and packs them, when they are this many.
  package var droppedMax: Int
  /// With this many, of about 4 bytes each, the index waits. The more are deleted together, the less often a page is rewritten.
  package var waitingMax: Int

  init(memory: MemoryPlan) {
    droppedMax = memory.droppedRevisionCountMax
    waitingMax = memory.waitingDeletionCountMax
  }
}

extension Store {
  /// Everything that compactions up to this revision made unreachable has been removed. Any thread.
  package var finishedCompaction: Revision {
    Revision(compactionFinished.load(ordering: .acquiring))
  }

  /// Whether the next `compactionStep` works on the index, while writes wait. Flush thread.
  package var isCompactingIndex: Bool {
    switch compaction.phase {
    case .index, .range: !compaction.isDraining
    case .idle, .storage: false
    }
  }

  /// How many revisions the compaction has yet to delete from the file, as far as it has found them. Flush thread.
  package var waitingDeletions: Int { compaction.dropped.count + storage.waitingDeletions }

  /// Whether the last `compactionStep` could do nothing, because a read or a flush has to end first. Flush thread.
  package var isCompactionWaiting: Bool { compaction.isWaiting }

  /// Whether the compaction waits for a read that has pinned an older revision. Flush thread.
  package var isCompactionBlockedByPin: Bool {
    if case .storage = compaction.phase { return false }
    return compaction.isWaiting && !compaction.isDraining
  }

  /// Ends the wait of the compaction in progress for responses that clients are reading. They fail with `.compacted` at their next
  /// step. Flush thread.
  package func revokePins() {
    // Only a range compaction waits before it begins.
    if case .idle = compaction.phase { return pins.revokeEarlierEpochs() }
    pins.revoke(before: compaction.target)
  }

  /// Does one short step of the work that a compaction left: about `limit` keys and revisions in
  /// the index, or one transaction of deletions. Returns whether there is more. True without
  /// progress means that it waits: for a read that began before the compaction, or for a flush
  /// (`wantsFlush`). Flush thread. When it throws it can be called again.
  package func compactionStep(limit: Int, quotaBytes: Int? = nil) throws(StorageError) -> Bool {
    let generation = generation.load(ordering: .acquiring)
    if generation != compaction.generation {
      // What was dropped belongs to an index that is gone.
      compaction = CompactionProgress()
      compaction.generation = generation
    }
    compaction.isWaiting = false
    if compaction.isDraining {
      compaction.isDraining = try deleteDropped(quotaBytes: quotaBytes)
      return true
    }
    switch compaction.phase {
    case .idle:
      let target = compactedRevision.rawValue
      if compactionFinished.load(ordering: .relaxed) >= target { return beginRangeRemoval() }
      compaction.target = target
      compaction.phase = .index(from: nil)
      return true
    case .index(let cursor):
      compaction.isWaiting = pins.oldest < compaction.target
      guard !compaction.isWaiting else { return true }
      if let next = compactIndex(at: compaction.target, from: cursor, limit: limit) {
        compaction.phase = .index(from: next)
      }
      return true
    case .range(let range, let cursor):
      removeStep(of: range, from: cursor, limit: limit)
      return true
    case .storage:
      if try deleteDropped(quotaBytes: quotaBytes) { return true }
      if try pruneOrigins() { return true }
      lock.lockForReading()
      if isCompactionCurrent { compactionFinished.store(compaction.target, ordering: .releasing) }
      lock.unlock()
      compaction.phase = .idle
      return compactedRevision.rawValue > compaction.target || pendingRangeCompaction != nil
    }
  }

  /// Commits one transaction of deletions, unless they have to wait. Returns whether storage has more to do.
  private func deleteDropped(quotaBytes: Int?) throws(StorageError) -> Bool {
    let progress = try storage.commitDeletions(
      countMax: storage.memory.transactionDeletionCountMax,
      quotaBytes: quotaBytes
    )
    guard progress != .idle || storage.waitingDeletions > 0 else { return false }
    compaction.isWaiting = progress != .more
    return true
  }

  /// False once a snapshot is installed, which can happen in the middle of a step. The step must then change nothing, and the
  /// next one begins again.
  var isCompactionCurrent: Bool { isUnchanged(since: compaction.generation) }

  /// Compacts the next keys of the index, up to `end`, and returns where to continue. Hands the dropped revisions to
  /// storage when they are many. The last step begins the phase `storage`.
  func compactIndex(
    at revision: Int64,
    from cursor: CompactionCursor?,
    before end: [UInt8]? = nil,
    limit: Int
  ) -> CompactionCursor? {
    let known = compaction.dropped.count
    lock.lockForWriting()
    guard isCompactionCurrent else {
      lock.unlock()
      return nil
    }
    let next = index.compactStep(
      at: revision,
      from: cursor,
      before: end,
      workMax: limit,
      into: &compaction.dropped,
      noting: &compactedChanges
    )
    origins.noteDropped(compaction.dropped[known...])
    lock.unlock()
    let isLastStep = next == nil
    guard isLastStep || compaction.dropped.count >= compactionLimits.droppedMax else { return next }
    StoreStatistics.add(compaction.dropped.count, to: statistics.compactedKeyCounter)
    storage.delete(compaction.dropped) { isCompactionCurrent }
    compaction.dropped.removeAll(keepingCapacity: !isLastStep)
    let waiting: Int = storage.waitingDeletions
    if isLastStep { compaction.phase = .storage }
    compaction.isDraining = !isLastStep && waiting >= compactionLimits.waitingMax
    if waiting > 0, isLastStep || compaction.isDraining {
      isFlushWanted.store(true, ordering: .releasing)
    }
    return next
  }
}
