package import MartletBase
import MartletInjection
package import MartletMVCC
package import MartletRaft
package import MartletStorage

/// The slow work on a member's store: flushes, the removal of compacted revisions, and taking disk space ahead. The
/// owner decides when the disk works, on a thread or in virtual time: it does one `step` after the other, each after
/// the pause that `next` asks for.
///
/// Failed work is kept and retried. Until a flush has succeeded, its content is still in memory and in the log.
package struct StoreQueue {
  package enum Step: Sendable {
    /// Writes the oldest memtable to the disk, or its next piece.
    case commit
    /// Drops the memtable that was written.
    case finish
    /// Removes some of the compacted revisions.
    case compact
    /// Takes disk space ahead, so that there is room to flush what is in memory, and for deletes and compactions, when
    /// nothing may be added any more.
    case reserve
  }

  package enum Report: Sendable {
    case flushed(LogMark)
    case flushFailed(StorageError)
    /// Everything that compactions up to the revision made obsolete is removed.
    case compacted(Revision)
    case compactionFailed(StorageError)
    /// The disk has no room for much more in the store's file, or has it again. What waits to be flushed still fits.
    case lacksRoom(Bool)
  }

  /// How many keys one step of a compaction looks at.
  package var compactionStepKeys = 1000
  /// See `FlushJob.commitPiece`.
  package var pieceBytesMax: Int

  private let store: Store
  private let storage: any RevisionStorage
  package var quotaBytes: Int?
  /// See `MemoryAccount.isPressed`.
  package var isMemoryPressed: Bool = false
  private let reservedBytes: Int

  /// The flushes that are not finished, in order.
  private var flushes: [ReplicaOutput.Flush] = []
  /// Whether the first of them is on the disk.
  private var isCommitted = false
  private var isCompacting = false
  /// Whether a compaction takes a step before the next flush, so that flushes without end do not hold it up.
  private var isCompactionsTurn = false
  /// The commit or the step of a compaction that failed last; nil once one has succeeded.
  private var failed: Step?
  private var mustReserve = true
  /// Whether the disk is too full for much more in the store's file.
  package private(set) var lacksRoom = false
  /// The step that found the disk full, and is repeated at once with space from the reserve.
  private var repeated: Step?

  private static let retryNanoseconds: UInt64 = 1_000_000_000
  /// The pause between two steps of a compaction, which leaves the machine to the requests.
  private static let compactionPauseNanoseconds: UInt64 = 1_000_000
  /// The pause when a flush waits for the compaction. Without one, the next step would take the store's lock again
  /// before those who wait for it.
  private static let urgentPauseNanoseconds: UInt64 = 200_000
  /// How much of the reserve is released for a transaction, in addition to the data that it adds. Other processes can take
  /// what is released, so it is little; a transaction that needs more is repeated.
  private static let transactionBytes = 1 << 20

  /// `storage` is what `store` keeps its data in, below the memtables. `quotaBytes` is the size that its file should
  /// not exceed; nil when there is no limit. `reservedBytes` are kept free for it on the disk.
  package init(
    _ store: Store,
    over storage: any RevisionStorage,
    quotaBytes: Int?,
    reservedBytes: Int
  ) {
    self.store = store
    self.storage = storage
    pieceBytesMax = storage.memory.flushPieceBytesMax
    self.quotaBytes = quotaBytes
    self.reservedBytes = reservedBytes
  }

  /// Whether there is nothing to flush or to remove.
  package var isEmpty: Bool { flushes.isEmpty && !isCompacting }

  /// Adds a flush. Flushes must come in the order in which the memtables were closed.
  package mutating func add(_ flush: ReplicaOutput.Flush) {
    if InjectedBug.flushInTwoHalves.isOn { flush.injectEarlyMetadata(into: storage) }
    flushes.append(flush)
  }

  /// Has compacted revisions removed, if there are any.
  package mutating func compact() {
    isCompacting = true
  }

  /// The next step, and its delay after the last one; nil when there is nothing to do.
  package var next: (step: Step, pauseNanoseconds: UInt64)? {
    if isCommitted { return (.finish, 0) }
    if let repeated { return (repeated, 0) }
    if mustReserve { return (.reserve, 0) }
    if let flush = flushes.first {
      if failed == .commit { return (.commit, Self.retryNanoseconds) }
      return mustCompact(before: flush) ? (.compact, Self.urgentPauseNanoseconds) : (.commit, 0)
    }
    if isCompacting {
      return (.compact, failed == nil ? Self.compactionPauseNanoseconds : Self.retryNanoseconds)
    }
    return lacksRoom ? (.reserve, Self.retryNanoseconds) : nil
  }

  /// When more than half of the quota is in use, compacted revisions go before a flush adds others. Otherwise the file
  /// would outgrow the quota while many are written. The same holds for the memory.
  private func mustCompact(before flush: ReplicaOutput.Flush) -> Bool {
    guard isCompacting, failed == nil else { return false }
    if isCompactionsTurn { return true }
    if isMemoryPressed, !store.isCompactionWaiting { return true }
    guard let quotaBytes, !store.isCompactionWaiting else { return false }
    return storage.bytesOccupied + flush.job.bytes > quotaBytes / 2
  }

  /// Does what is next. Returns what the replica has to know of it.
  package mutating func step() -> Report? {
    defer { assert(findFault() == nil, findFault() ?? "") }
    let step = next?.step
    repeated = nil
    switch step {
    case .commit: return commit(flushes[0])
    case .finish: return finish(flushes.removeFirst())
    case .compact: return compactStep()
    case .reserve: return reserve()
    case nil: return nil
    }
  }

  /// Describes a broken invariant; nil if there is none.
  package func findFault() -> String? {
    if flushes.isEmpty, isCommitted || failed == .commit || repeated == .commit {
      return "an unfinished flush is lost"
    }
    if let first = flushes.first, let last = flushes.last, first.mark.index > last.mark.index {
      return "the flushes are out of order"
    }
    return nil
  }

  private mutating func commit(_ flush: ReplicaOutput.Flush) -> Report? {
    mustReserve = mustReserve || lacksRoom
    do throws(StorageError) {
      isCommitted = try flush.job.commitPiece(bytesMax: pieceBytesMax)
      failed = nil
      return nil
    } catch {
      if releaseReserve(after: error, for: .commit, bytes: flush.job.transactionBytes) {
        return noteSpareBytes()
      }
      failed = .commit
      return .flushFailed(error)
    }
  }

  private mutating func finish(_ flush: ReplicaOutput.Flush) -> Report {
    store.finish(flush.job)
    isCommitted = false
    isCompactionsTurn = true
    mustReserve = true
    return .flushed(flush.mark)
  }

  private mutating func compactStep() -> Report? {
    mustReserve = mustReserve || lacksRoom
    isCompactionsTurn = false
    do throws(StorageError) {
      isCompacting = try store.compactionStep(
        limit: compactionStepKeys,
        quotaBytes: lacksRoom ? 0 : quotaBytes
      )
      failed = nil
      // A compaction also follows an install, and `reserve` frees the file that was replaced.
      mustReserve = mustReserve || !isCompacting
      return isCompacting ? nil : .compacted(store.finishedCompaction)
    } catch {
      if releaseReserve(after: error, for: .compact, bytes: 0) { return noteSpareBytes() }
      failed = .compact
      return .compactionFailed(error)
    }
  }

  /// Returns whether the step failed for a full disk, and can be repeated because some of the reserve was released.
  private mutating func releaseReserve(
    after error: StorageError,
    for step: Step,
    bytes: Int
  ) -> Bool {
    guard case .diskFull = error, storage.releaseReserve(bytes: bytes + Self.transactionBytes)
    else { return false }
    repeated = step
    mustReserve = true
    return true
  }

  /// Stops new writes as early as possible when the reserve runs low, because what is in memory has to fit into the rest.
  private mutating func noteSpareBytes() -> Report? {
    storage.spareBytes < reservedBytes ? note(hasRoom: false) : nil
  }

  private mutating func reserve() -> Report? {
    mustReserve = false
    // A full reserve does not count as free space while a step that needs more than all of it keeps failing.
    return note(hasRoom: storage.reserve(bytes: reservedBytes) && !(lacksRoom && failed != nil))
  }

  private mutating func note(hasRoom: Bool) -> Report? {
    guard hasRoom == lacksRoom else { return nil }
    lacksRoom = !hasRoom
    return .lacksRoom(lacksRoom)
  }
}
