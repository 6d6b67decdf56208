package import MartletBase
import Synchronization

// Erases the records that deletions have only hidden. No reader can tell the difference.
extension LMDBStorage {
  package var hiddenCount: Int { published.withLock { $0.summary.hiddenCount } }

  package func packSparseRecords() throws(StorageError) -> Bool {
    guard hiddenCount > 0 else { return false }
    var hasWorked = false
    try transact { environment throws(StorageError) in
      hasWorked = try environment.packSparseBlocks(path: path)
    }
    return hasWorked
  }

  package func eraseHidden(from first: ChangeRevision) throws(StorageError) -> ChangeRevision? {
    var next: ChangeRevision?
    try transact { environment throws(StorageError) in
      next = try environment.eraseHidden(from: first, path: path)
    }
    return next
  }
}

extension LMDBEnvironment {
  /// A transaction takes no further list when it has this many revisions. In the second case, each may lie on a page of its own.
  private static let packedTogether = 5000
  private static let erasedTogether = 500

  /// Returns false if no block is waiting.
  fileprivate func packSparseBlocks(path: String) throws(StorageError) -> Bool {
    guard !sparseBlocks.isEmpty else { return false }
    var (rest, count) = (sparseBlocks.sorted()[...], 0)
    // After a failure, as on a full disk, packing must not hold up the deletions that free space.
    sparseBlocks = []
    try commit(RevisionBatch(), path: path) { planner throws(StorageError) in
      while count < Self.packedTogether, let bound = rest.popFirst() {
        count += try planner.eraseList(in: bound...bound)?.revisions.count ?? 0
      }
    }
    sparseBlocks = Set(rest)
    return true
  }

  /// See `RevisionStorage.eraseHidden`.
  func eraseHidden(from first: ChangeRevision, path: String) throws(StorageError) -> ChangeRevision?
  {
    guard committed.summary.hiddenCount > 0 else { return nil }
    var (next, count): (ChangeRevision?, Int) = (first, 0)
    try commit(RevisionBatch(), path: path) { planner throws(StorageError) in
      while count < Self.erasedTogether, let from = next {
        let list = try planner.eraseList(in: from ... .last)
        (next, count) = (list?.bound.successor, count + (list?.revisions.count ?? 0))
      }
    }
    return next
  }
}
