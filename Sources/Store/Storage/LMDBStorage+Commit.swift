import CMartletLMDB
import Glibc
import Synchronization

// Commits, and the recovery from writes that fail.
extension LMDBStorage {
  private static let attemptsMax = 64

  package func commit(_ batch: RevisionBatch) throws(StorageError) {
    try writing.withLock { writing throws(StorageError) in
      if let failure = writing.writeFailure { throw failure }
      closeRetired(&writing)
      try syncName(&writing)
      for _ in 0..<Self.attemptsMax {
        let environment = try ensureOpen(&writing)
        if writing.hasFailedWrites {
          if environment.isBroken {
            try replaceBroken(&writing)
            continue
          }
          try environment.discardFailedWrites(path: path)
          writing.hasFailedWrites = false
        }
        let status = environment.commit(batch)
        switch status {
        case 0:
          publishSizes(environment)
          if !options.syncsCommits { try writeBehind(&writing, environment) }
          writing.deletedSinceCopy?.append(contentsOf: batch.deletions)
          return
        case MDB_MAP_FULL:
          try growMap(&writing)
        case MDB_PANIC:
          try replaceBroken(&writing)
        case EINTR:
          continue
        default:
          // A failed commit changes nothing, even if only its sync failed: the header still refers to the old
          // pages, and a repetition writes all new ones again.
          writing.hasFailedWrites = true
          let failure = StorageError(writing: status, during: "committing", path: path)
          // Exports keep free pages from being used, which may be all the room that there is.
          if case .diskFull = failure { cancelExports() }
          // If it was a header that could not be written, nobody can read in this environment any more. Only
          // a new environment finds out which header is on the disk.
          if environment.isBroken { try? replaceBroken(&writing) }
          throw failure
        }
      }
      throw StorageError(lmdb: EINTR, during: "committing", path: path)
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

  /// Makes a store durable whose commits are not (see `Options.syncsCommits`). If any write of the file has
  /// failed, this and every later call throws, and nobody may use the file.
  ///
  /// This object must do the sync: the system may not report an earlier write error to whoever opens the file
  /// later.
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
