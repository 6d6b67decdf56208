import CMartletGuardedLMDB
import Glibc
import MartletBase
import Synchronization

// Commits, and the recovery from writes that fail.
extension LMDBStorage {
  private static let attemptsMax = 64

  package func commit(_ batch: RevisionBatch) throws(StorageError) {
    let before: Int = bytesOccupied
    try transact(deleting: batch.deletions) { environment throws(StorageError) in
      try addIndexIfDue(before: batch, in: environment)
      try environment.commit(batch, path: path)
    }
    if batch.deletions.isEmpty {
      bytesFlushed.add(max(0, bytesOccupied - before), ordering: .relaxed)
    }
  }

  /// Calls `commit`, which makes one transaction with these deletions, until it succeeds or its failure cannot be removed.
  func transact(
    deleting deletions: ArraySlice<ChangeRevision> = [],
    _ commit: (LMDBEnvironment) throws(StorageError) -> Void
  ) throws(StorageError) {
    try writing.withLock { writing throws(StorageError) in
      if let failure = damage.error ?? writing.writeFailure { throw failure }
      try damage.noting { () throws(StorageError) in
        closeRetired(&writing)
        try syncName(&writing)
        for _ in 0..<Self.attemptsMax {
          guard try attempt(commit, &writing) else { continue }
          writing.deletedSinceCopy?.append(contentsOf: deletions)
          return
        }
        throw StorageError(lmdb: EINTR, during: "committing", path: path)
      }
    }
  }

  package func restoreReads() throws(StorageError) {
    try writing.withLock { writing throws(StorageError) in
      try damage.noting { () throws(StorageError) in
        let environment = try ensureOpen(&writing)
        if writing.hasFailedWrites, environment.isBroken { try replaceBroken(&writing) }
      }
    }
  }

  /// Returns false if the commit has to be repeated.
  private func attempt(
    _ commit: (LMDBEnvironment) throws(StorageError) -> Void,
    _ writing: inout Writing
  ) throws(StorageError) -> Bool {
    let environment = try ensureOpen(&writing)
    if writing.hasFailedWrites {
      if environment.isBroken {
        try replaceBroken(&writing)
        return false
      }
      try environment.discardFailedWrites(path: path)
      writing.hasFailedWrites = false
    }
    do throws(StorageError) {
      try commit(environment)
    } catch {
      try recover(from: error, in: environment, &writing)
      return false
    }
    publishSizes(environment)
    if !options.syncsCommits { try writeBehind(&writing, environment) }
    return true
  }

  /// Removes the cause of a failed commit, or throws `failure`.
  private func recover(
    from failure: StorageError,
    in environment: LMDBEnvironment,
    _ writing: inout Writing
  ) throws(StorageError) {
    switch failure {
    case .io(_, MDB_MAP_FULL, _): try growMap(&writing)
    case .io(_, MDB_PANIC, _): try replaceBroken(&writing)
    case .io(_, EINTR, _): break
    case _ where failure.isDamage: throw failure
    default:
      // A failed commit changes nothing, even if only its sync failed: the header still refers to the old
      // pages, and a repetition writes all new ones again.
      writing.hasFailedWrites = true
      // Exports prevent the reuse of free pages, which may be the only space left.
      if case .diskFull = failure { cancelExports() }
      // If it was a header that could not be written, every read in this environment fails. Only
      // a new environment finds out which header is on the disk.
      if environment.isBroken { try? replaceBroken(&writing) }
      throw failure
    }
  }

  /// Has committed data written to the disk in steps, and waits for it when commits are far ahead.
  private func writeBehind(
    _ writing: inout Writing,
    _ environment: LMDBEnvironment
  ) throws(StorageError) {
    let code = writing.writeBehind.advance(
      environment.descriptor,
      through: bytesOnDisk,
      options.disk
    )
    try note(code, &writing)
  }

  /// Makes a store durable whose commits are not (see `Options.syncsCommits`). If any write of the
  /// file has failed, this and every later call throws, and the file must not be used.
  ///
  /// This object must do the sync: the system may not report an earlier write error to a process
  /// that opens the file later.
  package func sync() throws(StorageError) {
    try writing.withLock { writing throws(StorageError) in
      if let failure = writing.writeFailure { throw failure }
      let environment = try ensureOpen(&writing)
      try note(options.disk.sync(environment.descriptor), &writing)
    }
  }

  /// Throws when `code` is the errno of a failed write, and keeps the error for all later commits and syncs.
  func note(_ code: Int32, _ writing: inout Writing) throws(StorageError) {
    guard code != 0 else { return }
    let failure = StorageError(errno: code, during: "writing \(path)")
    writing.writeFailure = failure
    throw failure
  }
}
