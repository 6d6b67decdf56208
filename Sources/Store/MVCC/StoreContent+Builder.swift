package import MartletBase
package import MartletStorage
import MartletThreads

extension StoreContent {
  /// Makes the content of revisions that come one after the other. One thread at a time may use it.
  package final class Builder: @unchecked Sendable {
    // Safe to share: while `inserting` is set, only the worker uses `index`, `space`, `leases` and `newest`.
    private var index = KeyIndex()
    private let space = SpaceLedger()
    private let origins: OriginTable
    private let state: StoredState
    private let ranges: [RangeCompaction]
    private let limits: LimitTable
    /// The revision to which the newest change in the ledger belongs.
    private var newest: Int64 = 0
    private let leases: (any LeaseTable)?
    /// The changes that were added, but are not in the index yet.
    private var batch = ChangeBatch()
    /// The previous batch, which the worker puts into the index meanwhile.
    private var inserting: ChangeBatch?
    /// False after `discard`.
    package private(set) var hasIndex: Bool = true
    /// A store that fits into one batch needs none. Nil if no thread can be created.
    private lazy var worker: Worker? = try? Worker()
    /// A larger batch is inserted faster. Two are in memory at a time.
    package var batchBytesMax: Int

    /// `storage` has the metadata of the state to which the revisions belong, and `leases` knows its
    /// leases. Throws `StorageError`, `.corrupt` included.
    package init(
      reading storage: any RevisionStorage,
      leases: (any LeaseTable)?
    ) throws(StorageError) {
      self.leases = leases
      batchBytesMax = storage.memory.indexBatchBytesMax
      let storedRanges = try storage.metadata(RangeCompaction.metadataKey) ?? []
      guard let ranges = RangeCompaction.decoded(storedRanges) else {
        throw .corrupt(path: "", reason: "the record of range compactions cannot be decoded")
      }
      self.ranges = ranges
      let storedLimits = try storage.metadata(LimitTable.metadataKey) ?? []
      guard let limits = LimitTable(decoding: storedLimits) else {
        throw .corrupt(path: "", reason: "the record of limits cannot be decoded")
      }
      self.limits = limits
      space.track(limits, ranges) { _ in 0 }
      let storedState = try storage.metadata(StoredState.key) ?? StoredState().encoded()
      guard let state = StoredState(decoding: storedState) else {
        throw .corrupt(path: "", reason: "the store's state record cannot be decoded")
      }
      self.state = state
      let compacted = ranges.reduce(state.compacted) { max($0, $1.revision) }
      origins = try OriginTable(reading: storage, state, compacted: compacted)
    }

    /// Adds a stored revision, which must be above all before it. Throws `.corrupt` when it cannot be
    /// one of the state.
    package func add(
      _ revision: ChangeRevision,
      isTombstone: Bool,
      _ encoded: UnsafeRawBufferPointer
    ) throws(StorageError) {
      try add(IndexEntry(revision, isTombstone: isTombstone, fields: encoded))
    }

    func add(_ entry: IndexEntry) throws(StorageError) {
      guard let pair = KeyValueBytes(entry.fields), entry.revision.main <= state.current,
        let sub = UInt32(exactly: entry.revision.sub),
        let pairBytes = Int32(exactly: entry.pairBytes)
      else { throw .corrupt(path: "", reason: "a stored key-value pair is invalid") }
      guard hasIndex else { return }
      let change = ChangeBatch.Change(
        change: KeyChange(main: entry.revision.main, sub: sub, isTombstone: entry.isTombstone),
        createMain: pair.createRevision,
        version: pair.version,
        lease: pair.lease,
        pairBytes: UInt32(pairBytes),
        keyBytes: UInt32(pair.key.count),
        framingBytes: UInt32(
          Int(pairBytes) - pair.key.count - pair.value.count - entry.omittedBytes
        )
      )
      batch.append(change, key: pair.key)
      guard batch.byteCount >= batchBytesMax else { return }
      nonisolated(unsafe) let full = batch
      full.sort()
      batch = waitForWorker() ?? ChangeBatch()
      guard let worker else { return insert(full) }
      inserting = full
      worker.start { self.insert(full) }
    }

    /// Returns the worker's batch, which is empty again.
    @discardableResult
    private func waitForWorker() -> ChangeBatch? {
      guard let batch = inserting.take() else { return nil }
      worker?.wait()
      return batch
    }

    /// The index and the leases depend only on the order of each key's changes, but the ledger on that of all.
    private func insert(_ batch: ChangeBatch) {
      let index = index
      let leases = leases
      let space = space
      batch.forEachByKey { added in
        let change = added.pointee
        let liveBefore = index.liveSpace
        let hadLease = index.restore(
          added.key,
          change.change,
          createMain: change.createMain,
          version: change.version,
          pairBytes: Int(change.pairBytes),
          framingBytes: Int(change.framingBytes),
          hasLease: change.lease != 0
        )
        added.pointee.liveGrowth = Int32(clamping: index.liveSpace - liveBefore)
        if hadLease { leases?.detach(added.key) }
        if change.lease != 0 { leases?.attach(added.key, to: LeaseID(change.lease)) }
      }
      batch.forEachInOrder { added in
        let main = added.pointee.change.main
        let pairBytes = Int(added.pointee.pairBytes)
        let liveGrowth = Int(added.pointee.liveGrowth)
        if main != newest { endRevision(before: main) }
        if added.pointee.change.isTombstone {
          space.addTombstone(of: added.key, at: main, pairBytes: pairBytes, liveGrowth: liveGrowth)
        } else {
          space.addPut(of: added.key, at: main, pairBytes: pairBytes, liveGrowth: liveGrowth)
        }
      }
      batch.removeAll()
    }

    /// Frees what was added, and takes its keys off their leases again. From now on, `add` only checks, and `finish` must not be
    /// called.
    package func discard() {
      waitForWorker()
      _ = index.forEachRecord(from: [], countMax: .max) {
        if $0.hasLease { leases?.detach($0.key) }
      }
      hasIndex = false
      index = KeyIndex()
      batch = ChangeBatch()
      // The threads that need this memory use other heaps.
      Heap.shrink()
    }

    /// Notes that all changes up to revision `newest` have been added, and that the next one belongs to `next`.
    private func endRevision(before next: Int64) {
      if newest <= state.compacted, next > state.compacted { space.compact(at: newest) }
      newest = next
    }

    /// Returns the content that was added. The builder must not be used any more.
    package func finish() -> StoreContent {
      batch.sort()
      waitForWorker()
      insert(batch)
      batch = ChangeBatch()
      endRevision(before: .max)
      for range in ranges { space.compact(range) }
      let prefixes = PrefixLedger(limits, in: index)
      return StoreContent(index, space, origins, state, ranges, limits, prefixes)
    }
  }
}

/// One thread for all batches of a builder. A thread for each would spread the index over malloc's arenas, each of which
/// keeps its share when the index is freed (`Heap`).
private final class Worker {
  private let jobs = Mailbox<@Sendable () -> Void>()
  private let completions = Mailbox<Void>()

  init() throws(ThreadError) {
    try WorkerThread(name: "martlet-index") { [jobs, completions] in
      while let job = jobs.takeOne() {
        job()
        completions.post(())
      }
    }.detach()
  }

  deinit { jobs.close() }

  func start(_ job: @escaping @Sendable () -> Void) { jobs.post(job) }

  /// Returns when the job has ended. Call it at most once for each job.
  func wait() { _ = completions.takeOne() }
}
