package import MartletBase
package import MartletStorage
import Synchronization

/// The multi-version key-value store of one member.
///
/// The apply thread changes it in batches: `beginBatch`, then `put`, `deleteRange`, `txn` and `compact`, then `endBatch`, which
/// publishes the whole batch at once. Any number of threads read, each with its own `StoreReader`. A flush thread flushes and
/// compacts.
///
/// This file has the state that these threads share, and all code that advances or replaces it. State that belongs to one job is
/// private to a part. The extensions in other files execute requests, and have no state.
package final class Store: @unchecked Sendable {
  // Safe to share: the "apply thread" is whichever thread runs the replica's turn, so its state is handed over under the replica's
  // lock. The rest is guarded by `lock`, atomic or immutable.

  let storage: TieredStorage
  let leases: (any LeaseTable)?
  let lock = ReadWriteLock()
  let pins = PinTable()
  let flushes = FlushProgress()
  package let limits: PublishedLimits
  package let rangeCompactions = RangeCompactions()
  package let statistics: StoreStatistics
  /// Tests replace it before the first read.
  package var gatherBudget: GatherBudget
  /// A record of origins with this size takes no further run. With the longest run, it still fits into one page of the store's
  /// file. Tests lower it before the first change.
  package var originRecordBytes = 3700

  // MARK: The content, which is guarded by `lock` and replaced by an install

  /// Invariant: outside a request, no key has changed after `current`.
  package private(set) var index: KeyIndex
  /// Invariant: `space.live.file == index.liveSpace`.
  private(set) var space: SpaceLedger
  private(set) var origins: OriginTable
  /// Nil while no prefix has a limit. Invariant: its sums are those of the live keys in `index`.
  private(set) var prefixes: PrefixLedger?
  /// The newest revision. Only the apply thread changes it, so that thread may read it without the lock.
  private(set) var current: Int64
  /// The compacted revision, or -1 before the first compaction. Invariant: `compactor.finished <= compacted <= current`.
  private(set) var compacted: Int64
  /// Nil while no range is tracked.
  var compactedChanges: CompactedChanges?

  // MARK: The parts of the apply thread and of the flush thread

  let applyReader: StoreReader
  var writer: ChangeWriter
  var events: EventRecorder
  var pauses = PauseSchedule()
  let compactor: Compactor

  // MARK: Values that are read without the lock

  /// Invariant: between batches, these two equal `current` and `compacted`.
  private let publishedCurrent: Atomic<Int64>
  private let publishedCompacted: Atomic<Int64>
  private let installCount = Atomic<Int>(0)
  /// The calls of `beginWatching` that `endWatching` has not matched yet.
  private let subscriberCount = Atomic<Int>(0)

  /// Opens the store on `storage`: rebuilds the index from what is stored there, and attaches the
  /// keys to `leases`, which must already contain its leases.
  ///
  /// `content` is the result of a `StoreContent.Builder` for `storage`, which saves reading it again.
  ///
  /// - Throws: `StorageError` when reading fails, `.corrupt` included.
  package init(
    storage: TieredStorage,
    leases: (any LeaseTable)? = nil,
    content: StoreContent? = nil
  ) throws(StorageError) {
    let restored =
      if let content { content } else { try StoreContent(reading: storage.base, leases: leases) }
    self.storage = storage
    self.leases = leases
    statistics = StoreStatistics(of: storage.base)
    index = restored.index
    space = restored.space
    origins = restored.origins
    prefixes = restored.prefixes
    limits = PublishedLimits(restored.limits)
    current = restored.state.current
    compacted = restored.state.compacted
    writer = ChangeWriter(stateHash: restored.state.stateHash)
    gatherBudget = GatherBudget(bytesMax: storage.memory.gatheredRangeBytesMax)
    events = EventRecorder(bytesMax: storage.memory.batchEventBytesMax)
    applyReader = StoreReader(storage, isForApply: true)
    publishedCurrent = Atomic(current)
    publishedCompacted = Atomic(compacted)
    compactor = Compactor(finished: restored.state.compactionFinished, memory: storage.memory)
    rangeCompactions.replace(with: restored.ranges)
    noteSpace()
  }

  /// The newest revision that readers see; 1 in an empty store. Any thread.
  package var currentRevision: Revision { Revision(publishedCurrent.load(ordering: .acquiring)) }

  /// Revisions below this one can no longer be read; -1 before the first compaction. Any thread.
  package var compactedRevision: Revision {
    Revision(publishedCompacted.load(ordering: .acquiring))
  }

  /// The number of installed snapshots. A read during which it has changed may have seen parts of two states. Any thread.
  @inline(__always)
  var generation: Int { installCount.load(ordering: .acquiring) }

  /// The first damage that was found in the store's file. No entry may be applied once it is set.
  package var damage: DamageLatch { storage.base.damage }

  /// The index takes about this much memory for a key of ordinary length.
  package static let indexBytesPerKey: Int = 200

  /// See `TieredStorage.noteFreed`.
  package func noteFreed(bytes: Int) { storage.noteFreed(bytes: bytes) }

  /// How often a change tries a read before it sets `damage`. Tests lower it. Apply thread.
  package var readAttemptsMax: Int {
    get { applyReader.attemptsMax }
    set { applyReader.attemptsMax = newValue }
  }

  /// A reader for one thread.
  package func makeReader() -> StoreReader { StoreReader(storage) }

  /// Makes batches record their events, until a matching call of `endWatching`. Returns the revision after which every event is
  /// in a block, or in a gap before one. Any thread but the apply thread.
  package func beginWatching() -> Revision {
    // With the lock, either this call sees the end of a batch, or that batch sees the subscriber.
    lock.lockForReading()
    defer { lock.unlock() }
    subscriberCount.add(1, ordering: .relaxed)
    return Revision(current)
  }

  package func endWatching() {
    let remaining: Int = subscriberCount.subtract(1, ordering: .relaxed).newValue
    assert(remaining >= 0, "endWatching was called without beginWatching")
  }
}

// Batches. Apply thread.
extension Store {
  /// Opens a batch: readers wait until `endBatch`, or until a long change pauses.
  package func beginBatch() {
    lock.lockForWriting()
    assert(currentRevision.rawValue == current, "revision \(current) was made outside a batch")
    pauses.reset()
    events.beginBatch(after: current, isWatched: isWatched)
    applyReader.begin()
  }

  /// Closes the batch and lets readers see it.
  package func endBatch() {
    applyReader.end()
    events.endBatch(through: current, isWatched: isWatched)
    publish()
    assert(findFaultUnderLock() == nil, findFaultUnderLock() ?? "")
    lock.unlock()
  }

  /// Runs `body` as one batch.
  package func withApplyBatch<Result>(_ body: () -> Result) -> Result {
    beginBatch()
    defer { endBatch() }
    return body()
  }

  /// The newest revision including the current batch.
  package var appliedRevision: Revision { Revision(current) }

  /// Ends a request, which has either made revision `main` or left it the newest one.
  @inline(__always)
  func advance(to main: Int64) {
    assert(main >= current, "the revision falls from \(current) to \(main)")
    assert(index.root.liveSince <= main, "the index has a change after revision \(main)")
    current = main
  }

  /// Makes `revision` the compacted one, without writing a response. Throws `.compacted` or `.futureRevision`.
  package func compact(_ revision: Revision) throws(StoreError) {
    if revision.rawValue <= compacted { throw .compacted }
    if revision.rawValue > current { throw .futureRevision }
    compacted = revision.rawValue
    releaseBorrowedKeysSoon()
    space.compact(at: compacted)
    writer.noteCompaction(at: compacted)
  }

  /// Enforces `table` from now on. The caller stores it under `LimitTable.metadataKey` with the next flush.
  package func setLimits(_ table: LimitTable) {
    prefixes = PrefixLedger(table, in: index, previous: prefixes) { noteSteps(1) }
    trackRanges(of: table)
    limits.replace(with: table)
  }

  /// Admits readers in the middle of a long change; see `PauseSchedule`.
  @inline(never)
  func pause() {
    pauses.reset()
    events.limit(addingDeletions: 0)
    // A read reports the revision of the batch's earlier changes, so no later response may report a lower one.
    publishRevisions()
    lock.admittingReaders { whilePaused?() }
  }

  @inline(__always)
  private var isWatched: Bool { subscriberCount.load(ordering: .relaxed) > 0 }

  /// Updates the values that readers load without the lock. The lock must be held.
  private func publish() {
    storage.noteActiveBytes()
    statistics.keyGauge.store(index.liveCount, ordering: .relaxed)
    noteSpace()
    publishRevisions()
  }

  @inline(__always)
  private func publishRevisions() {
    assert(compacted <= current, "revision \(current) is compacted to \(compacted)")
    publishedCurrent.store(current, ordering: .releasing)
    publishedCompacted.store(compacted, ordering: .releasing)
  }
}

// Installation of a snapshot, which replaces the whole state.
extension Store {
  /// Replaces the state by that of the copy at `path`, from which `content` was read and which is
  /// consumed. Apply thread, between batches.
  ///
  /// Reads in progress are retried automatically on the new state. `hidden` runs while no reader
  /// sees the new state yet. Recorded events that were not taken are dropped, so watchers must
  /// catch up from the history.
  ///
  /// Without `content`, the old index is freed first, and the new one is read from the file while all readers wait. That is for a
  /// member whose memory cannot hold both.
  ///
  /// Throws when the file cannot be put in place or read; the store must not be used any more then.
  package func install(
    _ content: StoreContent?,
    from path: String,
    hidden: () -> Void
  ) throws(StorageError) {
    let oldKeyCount: Int = statistics.keys
    // Freeing a large index is slow, so this reference delays it until the lock is released.
    var old: KeyIndex? = content == nil ? nil : index
    var failure: StorageError?
    try storage.install(from: path) { replace in
      lock.lockForWriting()
      defer { lock.unlock() }
      // Incremented first, so that a reader that sees any of the new state also sees the new
      // generation.
      installCount.add(1, ordering: .sequentiallyConsistent)
      replace()
      writer.endLoan()
      hidden()
      do throws(StorageError) {
        if let content { adopt(content) } else { adopt(try readContentInPlaceOfIndex()) }
      } catch {
        damage.halt(error)
        failure = error
      }
    }
    if let failure { throw failure }
    _ = old.take()
    noteFreed(bytes: oldKeyCount * Self.indexBytesPerKey)
  }

  private func readContentInPlaceOfIndex() throws(StorageError) -> StoreContent {
    index = KeyIndex()
    Heap.shrink()
    // The entries that follow the snapshot arrive at once, and need the memory of the builder's buffers.
    defer { Heap.shrink() }
    return try StoreContent(reading: storage.base, leases: leases)
  }

  /// The lock must be held.
  private func adopt(_ content: StoreContent) {
    index = content.index
    space = content.space
    origins = content.origins
    if let prefixes { content.prefixes?.takeRejections(from: prefixes) }
    prefixes = content.prefixes
    limits.replace(with: content.limits)
    current = content.state.current
    compacted = content.state.compacted
    compactedChanges?.forget(before: content.state.compacted)
    writer.restartStateHash(from: content.state.stateHash)
    replaceRangeCompactions(with: content.ranges)
    compactor.noteInstall(finished: content.state.compactionFinished)
    events.restart(after: current)
    publish()
  }
}
