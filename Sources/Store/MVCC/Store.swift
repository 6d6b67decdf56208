package import MartletBase
package import MartletStorage
import Synchronization

/// The multi-version key-value store of one member.
///
/// One thread, the apply thread, changes it, in batches: `beginBatch`, then `put`, `deleteRange`,
/// `txn` and `compact`, then `endBatch`, which lets readers see all of the batch at once. Any number
/// of threads read, each with a `StoreReader` of its own. A flush thread flushes and compacts.
package final class Store: @unchecked Sendable {
  // Safe to share: `lock` guards the index and the revisions. The "apply thread" is whichever thread runs the replica's
  // turn, so its state is handed over under the replica's lock. The rest is atomic or immutable.

  let storage: TieredStorage
  /// Guarded by `lock`: an installed snapshot brings its own.
  package internal(set) var index: KeyIndex
  /// Guarded by `lock`, like the index that it belongs to.
  var space: SpaceLedger
  /// Guarded by `lock`, and replaced like the index.
  var origins: OriginTable
  /// Guarded by `lock`, and replaced like the index. Nil while no prefix has a limit.
  var prefixes: PrefixLedger?
  package let limits: PublishedLimits
  /// A record of origins with this size takes no further run. With the longest run, it still fits into one page of the store's
  /// file. Tests lower it before the first change.
  package var originRecordBytes = 3700
  let lock = ReadWriteLock()
  let pins = PinTable()
  /// Tests replace it before the first read.
  package var gatherBudget: GatherBudget
  package let rangeCompactions = RangeCompactions()

  /// The newest revision. Written by the apply thread under the lock.
  var current: Int64
  /// The compacted revision, -1 when there was no compaction yet. Guarded like `current`.
  var compacted: Int64
  /// Guarded by the lock.
  var compactedChanges: CompactedChanges?
  /// Where the flush worker is with a compaction. Used by the flush thread only.
  var compaction = CompactionProgress()
  /// Tests and the simulator lower them before the first compaction.
  package var compactionLimits: CompactionLimits

  // Apply thread.
  let applyReader: StoreReader
  let leases: (any LeaseTable)?
  /// See `Store+LongChanges.swift` for these three. The simulator lowers the first.
  package var stepsPerPause = Store.stepsPerPause
  var stepsSincePause = 0
  package var whilePaused: (() -> Void)?
  var headerScratch = ByteWriter(capacity: 64)
  /// CRC32C over every change and compaction ever applied, in order.
  package internal(set) var stateHash: UInt32
  /// Whether the current batch records its events.
  var recordsEvents = false
  var events: EventWriter
  /// The revision after which `events` begins.
  var eventsAfter: Int64 = 0
  /// Whether watchers have yet to learn that events up to `eventsAfter` were not noted.
  var hasEventGap = false
  /// A deletion whose tombstones would take more of the memtable borrows their keys from the index. The simulator lowers it.
  package var copiedTombstoneBytesMax: Int = Store.copiedTombstoneBytesMax
  /// Shared by all runs of tombstones that have borrowed keys from the current index.
  var keyLoan: KeyLoan?
  var tombstoneScratch = ByteWriter(capacity: 64)

  /// The compaction whose revisions have all been removed; written by the flush thread.
  let compactionFinished: Atomic<Int64>
  /// The newest revision of the last finished flush; written by the flush thread.
  let flushedRevision = Atomic<Int64>(0)
  /// Set by the flush worker when deletions wait for a seal, cleared by the seal.
  let isFlushWanted = Atomic<Bool>(false)

  /// The number of event subscribers.
  let watcherCount = Atomic<Int>(0)

  /// Counts the installed snapshots. A read that finds it changed may have seen parts of two states.
  let generation = Atomic<Int>(0)

  package let statistics: StoreStatistics
  let publishedCurrent: Atomic<Int64>
  let publishedCompacted: Atomic<Int64>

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
    gatherBudget = GatherBudget(bytesMax: storage.memory.gatheredRangeBytesMax)
    compactionLimits = CompactionLimits(memory: storage.memory)
    events = EventWriter(bytesMax: storage.memory.batchEventBytesMax)
    statistics = StoreStatistics(of: storage.base)
    index = restored.index
    space = restored.space
    origins = restored.origins
    prefixes = restored.prefixes
    limits = PublishedLimits(restored.limits)
    current = restored.state.current
    compacted = restored.state.compacted
    stateHash = restored.state.stateHash
    applyReader = StoreReader(storage, isForApply: true)
    publishedCurrent = Atomic(current)
    publishedCompacted = Atomic(compacted)
    compactionFinished = Atomic(restored.state.compactionFinished)
    rangeCompactions.replace(with: restored.ranges)
    noteSpace()
  }

  /// The newest revision that readers see; 1 in an empty store. Any thread.
  package var currentRevision: Revision { Revision(publishedCurrent.load(ordering: .acquiring)) }

  /// Revisions below this one can no longer be read; -1 before the first compaction. Any thread.
  package var compactedRevision: Revision {
    Revision(publishedCompacted.load(ordering: .acquiring))
  }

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
}

// Batches. Apply thread.
extension Store {
  /// Opens a batch: readers wait until `endBatch`, or until a long change pauses.
  package func beginBatch() {
    lock.lockForWriting()
    stepsSincePause = 0
    beginEvents()
    applyReader.begin()
  }

  /// Closes the batch and lets readers see it.
  package func endBatch() {
    applyReader.end()
    endEvents()
    publish()
    assert(findFaultUnderLock() == nil, findFaultUnderLock() ?? "")
    lock.unlock()
  }

  /// The newest revision including the current batch. Apply thread.
  package var appliedRevision: Revision { Revision(current) }

  /// Runs `body` as one batch.
  package func withApplyBatch<Result>(_ body: () -> Result) -> Result {
    beginBatch()
    defer { endBatch() }
    return body()
  }
}
