package import MartletBase
package import MartletStorage
import Synchronization

/// Bounds the memory of a compaction's revisions on their way from the index to the file.
package struct CompactionLimits: Sendable {
  /// The compactor hands this many at once to storage, which sorts and packs them.
  package var droppedMax: Int
  /// With this many, of about 4 bytes each, the index waits. The more are deleted together, the less often a page is rewritten.
  package var waitingMax: Int

  fileprivate init(memory: MemoryPlan) {
    droppedMax = memory.droppedRevisionCountMax
    waitingMax = memory.waitingDeletionCountMax
  }
}

/// Removes the revisions that compactions have made unreachable, in short steps: first from the index, which it then packs, and
/// then from the file.
///
/// Only the flush thread uses it, unless stated otherwise.
final class Compactor {
  private enum Phase {
    case idle
    /// Going through the index.
    case index(from: CompactionCursor?)
    /// Going through the keys of a range compaction in the index.
    case range(RangeCompaction, from: CompactionCursor)
    /// Closing the gaps that removed keys have left in the index.
    case packing(hasBegun: Bool)
    /// Waiting until storage has deleted the dropped revisions, and pruning their origins.
    case storage
  }

  /// The work on one generation of the store. An install discards it.
  private struct Work {
    var generation: Int
    var phase = Phase.idle
    /// The revision that is finished at the end of the phase `storage`. Invariant: it is not above the store's compacted one.
    var target: Int64 = -1
    /// Whether the work on the index pauses until storage has deleted the revisions that were dropped so far.
    var isDraining: Bool = false
    /// Whether the last step had to wait for a read that began before the compaction, or for a flush.
    var isWaiting: Bool = false
    /// Whether the index is packed once more after the phase `storage`, whose flush releases the keys that could not be moved.
    var packsAgain: Bool = false
    /// Dropped from the index and not handed to storage yet. Invariant: empty except in the phases `index` and `range`.
    var dropped: [ChangeRevision] = []
    /// The range compactions whose revisions have been dropped from the index.
    var finishedRanges: [RangeCompaction] = []
  }

  fileprivate var limits: CompactionLimits
  private var work = Work(generation: 0)
  /// Changed with the store's lock held. Only an install lowers it.
  private let finishedRevision: Atomic<Int64>
  /// Counts the range compactions that were applied, and those of them whose revisions are known to be removed.
  private let appliedRanges = Atomic<Int>(0)
  private let removedRanges = Atomic<Int>(0)

  init(finished: Int64, memory: MemoryPlan) {
    limits = CompactionLimits(memory: memory)
    finishedRevision = Atomic(finished)
  }

  /// The newest compaction whose revisions have all been removed. Any thread.
  var finished: Int64 { finishedRevision.load(ordering: .acquiring) }

  /// Adopts the state of an installed snapshot. The store's lock must be held.
  func noteInstall(finished: Int64) {
    finishedRevision.store(finished, ordering: .releasing)
    removedRanges.store(appliedRanges.load(ordering: .relaxed), ordering: .relaxed)
  }

  /// Apply thread, after the range was added to the store's.
  func noteRangeCompaction() { appliedRanges.add(1, ordering: .releasing) }

  /// Any thread.
  var isRemovingRanges: Bool {
    removedRanges.load(ordering: .relaxed) < appliedRanges.load(ordering: .relaxed)
  }

  fileprivate var isWaiting: Bool { work.isWaiting }

  fileprivate var droppedCount: Int { work.dropped.count }

  fileprivate var isInIndex: Bool {
    switch work.phase {
    case .index, .range: !work.isDraining
    case .packing: true
    case .idle, .storage: false
    }
  }

  fileprivate var isBlockedByPin: Bool {
    if case .storage = work.phase { return false }
    return work.isWaiting && !work.isDraining
  }

  fileprivate func revokeBlockingPins(of store: Store) {
    // Only a range compaction waits before it begins.
    guard case .idle = work.phase else { return store.pins.revoke(before: work.target) }
    if let pending = pendingRange(of: store) { store.pins.revoke(delaying: pending) }
  }

  fileprivate func step(_ store: Store, limit: Int, quotaBytes: Int?) throws(StorageError) -> Bool {
    let generation: Int = store.generation
    if generation != work.generation { work = Work(generation: generation) }
    work.isWaiting = false
    if work.isDraining {
      work.isDraining = try deleteDropped(from: store.storage, quotaBytes: quotaBytes)
      return true
    }
    switch work.phase {
    case .idle:
      return begin(store)
    case .index(let cursor):
      work.isWaiting = store.pins.oldest < work.target
      guard !work.isWaiting else { return true }
      if let next = compactIndex(of: store, at: work.target, from: cursor, limit: limit) {
        work.phase = .index(from: next)
      }
    case .range(let range, let cursor):
      compactRange(range, of: store, from: cursor, limit: limit)
    case .packing(let hasBegun):
      work.phase =
        pack(store, hasBegun: hasBegun, limit: limit) ? .packing(hasBegun: true) : .storage
    case .storage:
      if try deleteDropped(from: store.storage, quotaBytes: quotaBytes) { return true }
      let pruner = OriginPruner(store, generation: work.generation, compacted: work.target)
      if try pruner.step() { return true }
      guard work.packsAgain else { return finish(store) }
      work.packsAgain = false
      work.phase = .packing(hasBegun: false)
    }
    return true
  }

  /// Begins the next compaction, or else the next range compaction. Returns whether there is one.
  private func begin(_ store: Store) -> Bool {
    assert(work.dropped.isEmpty, "\(work.dropped.count) revisions were not handed to storage")
    // An install changes the generation before the revisions. Without the lock, the target could be that of the replaced state.
    store.lock.lockForReading()
    defer { store.lock.unlock() }
    let target: Int64 = store.compacted
    guard finished >= target else {
      work.target = target
      work.phase = .index(from: nil)
      return true
    }
    guard let pending = pendingRange(of: store) else { return false }
    work.isWaiting = store.pins.delays(pending)
    guard !work.isWaiting else { return true }
    work.target = finished
    work.phase = .range(pending, from: CompactionCursor(at: pending.key))
    return true
  }

  /// Returns whether another compaction is pending.
  private func finish(_ store: Store) -> Bool {
    store.lock.lockForReading()
    if isCurrent(store) {
      assert(finished <= work.target, "compaction \(work.target) finishes after \(finished)")
      finishedRevision.store(work.target, ordering: .releasing)
    }
    store.lock.unlock()
    work.phase = .idle
    return store.compactedRevision.rawValue > work.target || pendingRange(of: store) != nil
  }

  /// False once a snapshot is installed, which can happen in the middle of a step. The step must then change nothing, and the
  /// next one begins again.
  private func isCurrent(_ store: Store) -> Bool { store.isUnchanged(since: work.generation) }

  /// A range compaction whose revisions may not all have been removed yet.
  private func pendingRange(of store: Store) -> RangeCompaction? {
    let removed: Int64 = max(finished, 0)
    let applied: Int = appliedRanges.load(ordering: .acquiring)
    let pending: RangeCompaction? = store.rangeCompactions.all.first {
      $0.revision > removed && !work.finishedRanges.contains($0)
    }
    if pending == nil { removedRanges.store(applied, ordering: .relaxed) }
    return pending
  }

  private func compactRange(
    _ range: RangeCompaction,
    of store: Store,
    from cursor: CompactionCursor,
    limit: Int
  ) {
    let next: CompactionCursor? =
      compactIndex(of: store, at: range.revision, from: cursor, before: range.end, limit: limit)
    if let next {
      work.phase = .range(range, from: next)
    } else {
      work.finishedRanges.removeAll { $0.key == range.key && $0.end == range.end }
      work.finishedRanges.append(range)
    }
  }

  /// Compacts the next keys of the index, up to `end`, and returns where to continue. Hands the dropped revisions to
  /// storage when they are many. The last step begins the next phase.
  private func compactIndex(
    of store: Store,
    at revision: Int64,
    from cursor: CompactionCursor?,
    before end: [UInt8]? = nil,
    limit: Int
  ) -> CompactionCursor? {
    let known: Int = work.dropped.count
    store.lock.lockForWriting()
    guard isCurrent(store) else {
      store.lock.unlock()
      return nil
    }
    let next: CompactionCursor? = store.index.compactStep(
      at: revision,
      from: cursor,
      before: end,
      workMax: limit,
      into: &work.dropped,
      noting: &store.compactedChanges
    )
    store.origins.noteDropped(work.dropped[known...])
    let isLastStep: Bool = next == nil
    let needsPacking: Bool = isLastStep && store.index.isSparse
    store.lock.unlock()
    guard isLastStep || work.dropped.count >= limits.droppedMax else { return next }
    StoreStatistics.add(work.dropped.count, to: store.statistics.compactedKeyCounter)
    store.storage.delete(work.dropped) { isCurrent(store) }
    work.dropped.removeAll(keepingCapacity: !isLastStep)
    let waiting: Int = store.storage.waitingDeletions
    if isLastStep { work.phase = needsPacking ? .packing(hasBegun: false) : .storage }
    work.packsAgain = needsPacking
    work.isDraining = !isLastStep && waiting >= limits.waitingMax
    if waiting > 0, isLastStep || work.isDraining { store.flushes.request() }
    return next
  }

  /// Does one step of packing the index, and returns whether another follows.
  private func pack(_ store: Store, hasBegun: Bool, limit: Int) -> Bool {
    store.lock.lockForWriting()
    defer { store.lock.unlock() }
    guard isCurrent(store) else { return false }
    if !hasBegun { store.index.beginPacking() }
    return store.index.packStep(workMax: limit, borrowedSince: store.pins.oldestBorrowed)
  }

  /// Commits one transaction of deletions, unless they have to wait. Returns whether storage has more to do.
  private func deleteDropped(
    from storage: TieredStorage,
    quotaBytes: Int?
  ) throws(StorageError) -> Bool {
    let progress = try storage.commitDeletions(
      countMax: storage.memory.transactionDeletionCountMax,
      quotaBytes: quotaBytes
    )
    guard progress != .idle || storage.waitingDeletions > 0 else { return false }
    work.isWaiting = progress != .more
    return true
  }
}

// The compactor's interface for other modules. Flush thread, unless stated otherwise.
extension Store {
  /// Everything that compactions up to this revision made unreachable has been removed. Any thread.
  package var finishedCompaction: Revision { Revision(compactor.finished) }

  /// Whether the revisions of a compaction, also of a range, are still being removed. Any thread.
  package var isRemoving: Bool {
    finishedCompaction < compactedRevision || compactor.isRemovingRanges
  }

  /// Tests and the simulator lower them before the first compaction.
  package var compactionLimits: CompactionLimits {
    get { compactor.limits }
    set { compactor.limits = newValue }
  }

  /// Does one short step of a compaction's removal: about `limit` keys and revisions in the index, or one transaction of
  /// deletions. Returns whether more work remains, also while `isCompactionWaiting`. When it throws it can be called again.
  package func compactionStep(limit: Int, quotaBytes: Int? = nil) throws(StorageError) -> Bool {
    try compactor.step(self, limit: limit, quotaBytes: quotaBytes)
  }

  /// Whether the next `compactionStep` works on the index, while writes wait.
  package var isCompactingIndex: Bool { compactor.isInIndex }

  /// How many revisions the compaction has yet to delete from the file, as far as it has found them.
  package var waitingDeletions: Int { compactor.droppedCount + storage.waitingDeletions }

  /// Whether the last `compactionStep` could do nothing, because a read or a flush (`wantsFlush`) has to end first.
  package var isCompactionWaiting: Bool { compactor.isWaiting }

  /// Whether the compaction waits for a read that has pinned an older revision.
  package var isCompactionBlockedByPin: Bool { compactor.isBlockedByPin }

  /// Makes the compaction stop waiting for responses that clients are reading. These fail with `.compacted` at their next step.
  package func revokePins() {
    compactor.revokeBlockingPins(of: self)
  }
}
