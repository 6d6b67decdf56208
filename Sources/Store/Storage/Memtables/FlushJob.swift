import MartletBase
import Synchronization

/// A sealed memtable and the metadata of its state, to be written to the store below the memtables.
///
/// The flusher calls `run()` until it does not throw, or `commitPiece` until it returns true, then `TieredStorage.finish(_:)`, job by job in the
/// order of the seals. The storage must outlive its jobs.
package final class FlushJob: @unchecked Sendable {
  // Safe to share: only the flusher changes fields. It changes `deletions` under the storage's lock, because
  // other threads count them. An install clears `table` while it holds both of the storage's locks.
  private unowned let storage: TieredStorage
  /// Nil without revisions, and once the job is finished or void.
  var table: Memtable?
  package let metadata: MetadataChanges
  /// The size of the revisions in bytes.
  package let bytes: Int
  let installs: Int
  var deletions: [Deletions]
  var committed = false
  private var plan: Plan?
  /// The first revision that no piece has committed.
  private var position = Memtable.Position()

  /// Made before the first transaction, so that one that is repeated writes the same.
  private struct Plan {
    /// Nil if one transaction writes everything.
    let pieceBytesMax: Int?
    /// Revisions that need not be written at all, because no reader can name them any more; in ascending order.
    var skipped: [ChangeRevision] = []
    /// The other deletions.
    var remaining: [Deletions] = []
  }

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

  /// Commits all revisions and the metadata durably. Flusher only.
  ///
  /// When it throws, the stored state is that from before the job, and it can be called again. A job that
  /// `TieredStorage.install(from:)` made void does nothing. `compressed` spares it the compression of those revisions.
  package func run(compressed: CompressedValues? = nil) throws(StorageError) {
    let bytesMax: Int = storage.memory.flushPieceBytesMax
    while try !commitPiece(bytesMax: bytesMax, compressed: compressed) {}
  }

  /// Does the next transaction of `run`, and returns whether it was the last one.
  ///
  /// Only runs of tombstones can make a table larger than the memory that it may take. A table with less than `bytesMax` of them
  /// is therefore one piece.
  package func commitPiece(
    bytesMax: Int,
    compressed: CompressedValues? = nil
  ) throws(StorageError) -> Bool {
    try storage.commits.withLock { installs throws(StorageError) in
      guard installs == self.installs, !committed else { return true }
      precondition(storage.isNext(self), "flush jobs must be run in the order of their seals")
      let plan: Plan = self.plan ?? makePlan(pieceBytesMax: bytesMax)
      self.plan = plan
      let piece: Memtable.Slice? = table.map { table in
        plan.pieceBytesMax.map { table.slice(from: position, bytesMax: $0) } ?? table.whole
      }
      let isLast: Bool = piece?.isLast ?? true
      var batch = RevisionBatch(
        metadata: isLast ? metadata : [],
        deletions: [],
        revisions: piece,
        skipped: plan.skipped
      )
      batch.compressed = compressed
      if let first = table?.first, plan.pieceBytesMax != nil {
        batch.mark = isLast ? .remove : .set(first)
      }
      try storage.base.commit(batch)
      if let piece { position = piece.end }
      guard isLast else { return false }
      storage.shared.withLock { _ in deletions = plan.remaining }
      committed = true
      return true
    }
  }

  /// About how many bytes of revisions one of its transactions writes. Flusher only.
  package var transactionBytes: Int { min(bytes, plan?.pieceBytesMax ?? .max) }

  private func makePlan(pieceBytesMax: Int) -> Plan {
    let isLarge: Bool = table?.borrowedBytes ?? 0 > pieceBytesMax
    var plan = Plan(pieceBytesMax: isLarge ? pieceBytesMax : nil)
    guard let table, !deletions.isEmpty else {
      plan.remaining = deletions
      return plan
    }
    // A tombstone must be stored before it goes: without it, older revisions of its key that are
    // stored already would come back to life should the process die before they are deleted.
    func isSkippable(_ revision: ChangeRevision) -> Bool {
      table.find(revision).map { !$0.tombstone } ?? false
    }
    let oldest = storage.oldestReaderEpoch()
    for batch in deletions {
      let skipped: [ChangeRevision] = batch.epoch <= oldest ? batch.filter(isSkippable) : []
      plan.skipped += skipped
      if skipped.isEmpty {
        plan.remaining.append(batch)
      } else if skipped.count < batch.count {
        let rest: [ChangeRevision] = batch.filter { !isSkippable($0) }
        plan.remaining.append(Deletions(ascending: rest, epoch: batch.epoch))
      }
    }
    plan.skipped.sort()
    return plan
  }
}
