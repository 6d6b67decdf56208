import MartletBase
import Synchronization

// Frees the space of the records that deletions have only hidden. No reader can tell the difference.
extension LMDBStorage {
  package var hiddenCount: Int { published.withLock { $0.summary.hiddenCount } }

  package func packSparseRecords(quotaBytes: Int?) throws(StorageError) -> Bool {
    // During an export no freed page can be reused, so packing would only make the file grow.
    guard hiddenCount > 0, currentExports.isEmpty else { return false }
    var bounds: [ChangeRevision] = []
    try transact { environment throws(StorageError) in
      bounds = DeletionPolicy.blocksToPack(
        environment.deletedShares,
        bytesInUse: bytesInUse,
        bytesOccupied: bytesOccupied,
        quotaBytes: quotaBytes,
        memory: memory
      )
      guard !bounds.isEmpty else { return }
      // A failure, as on a full disk, must not keep the compaction from ending, so it forgets all blocks.
      var shares: [ChangeRevision: Double] = [:]
      swap(&shares, &environment.deletedShares)
      try environment.commit(RevisionBatch(), path: path) { planner throws(StorageError) in
        for bound in bounds { try planner.packLists(in: bound...bound) }
      }
      for bound in bounds { shares[bound] = nil }
      environment.deletedShares = shares
    }
    return !bounds.isEmpty
  }
}
