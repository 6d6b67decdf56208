import CMartletLMDB
import Glibc
import MartletBase
import MartletFiles
import Synchronization

extension LMDBStorage {
  /// Rewrites the file without its unused space while readers and commits continue.
  ///
  /// All records are appended to a new file beside the old one, in rounds: the first round copies what
  /// exists, and each later one what was committed during the round before. (LMDB's own compacting copy would
  /// keep half-empty pages as they are.) Commits wait only for the last round, usually less than a megabyte,
  /// and for the deletions made meanwhile. Then the new file is renamed over the old one. Whenever the
  /// process ends, the path leads to the old file or to the complete new one, and a leftover copy is removed
  /// when the store is opened. Readers change to the new file at their next `begin`.
  ///
  /// This runs on the caller's thread and takes as long as copying does. No install runs at the same
  /// time, and it gives up when an install waits.
  package func defragment(isCancelled: () -> Bool) throws(StorageError) {
    try replacing.withLock { _ throws(StorageError) in
      try rewrite(isCancelled: { isCancelled() || waitingInstalls.load(ordering: .relaxed) > 0 })
    }
  }

  private func rewrite(isCancelled: () -> Bool) throws(StorageError) {
    let copyPath = Self.copyPath(of: path)
    unlink(copyPath)
    writing.withLock { $0.deletedSinceCopy = [] }
    defer { writing.withLock { $0.deletedSinceCopy = nil } }
    var replaced = false
    defer { if !replaced { unlink(copyPath) } }
    let copy = try LMDBEnvironment(
      path: copyPath,
      mapBytes: max(options.mapBytes, 2 * bytesOnDisk),
      readersMax: options.readersMax
    )
    for round in 0..<Self.catchUpRoundsMax {
      let source = try use().0
      defer { source.uses.subtract(1, ordering: .releasing) }
      let bytes = try catchUp(copy, with: source, isCancelled: isCancelled)
      if round == 0 { options.atStep?(.copied) }
      if bytes < Self.catchUpBytesMax { break }
    }
    options.atStep?(.caughtUp)
    try writing.withLock { writing throws(StorageError) in
      guard let source = writing.environment else {
        throw StorageError(lmdb: MDB_PANIC, during: "defragmenting", path: path)
      }
      _ = try catchUp(copy, with: source)
      try finish(copy, with: source, deleted: writing.deletedSinceCopy ?? [])
      options.atStep?(.synced)
      try moveIntoPlace(copyPath, &writing)
      adopt(copy, &writing)
      // If the disk is too full for this, the next call of `reserve` reports it.
      _ = allocateTail(of: copy, writing)
      replaced = true
      try syncName(&writing)
    }
    options.atStep?(.swapped)
    writing.withLock { closeRetired(&$0) }
  }

  /// Checks every page of a copy that came from elsewhere; to be called before anything opens the copy.
  /// Throws `notAStore` or `corrupt`.
  package static func check(copyAt path: String) throws(StorageError) {
    guard try !LMDBHeader.check(path: path) else {
      throw .notAStore(path: path, reason: "the file is missing or empty")
    }
    try LMDBStructure.check(path: path)
  }

  package func prepareInstall(from newPath: String) throws(StorageError) {
    let environment = try openCopy(newPath)
    prepared.withLock { $0 = PreparedCopy(path: newPath, environment: environment) }
  }

  package func abandonInstall() {
    prepared.withLock { $0 = nil }
  }

  /// Opens a checked copy, which makes its content durable.
  private func openCopy(_ newPath: String) throws(StorageError) -> LMDBEnvironment {
    try LMDBEnvironment(
      path: newPath,
      mapBytes: options.mapBytes,
      readersMax: options.readersMax,
      disk: options.disk
    )
  }

  package func install(
    from newPath: String,
    exclusively: (_ switchContent: () -> Void) -> Void
  ) throws(StorageError) {
    waitingInstalls.add(1, ordering: .relaxed)
    defer { waitingInstalls.subtract(1, ordering: .relaxed) }
    try replacing.withLock { _ throws(StorageError) in
      let environment: LMDBEnvironment
      if let opened = takePrepared(newPath) {
        environment = opened
      } else {
        try Self.check(copyAt: newPath)
        environment = try openCopy(newPath)
      }
      options.atStep?(.synced)
      try writing.withLock { writing throws(StorageError) in
        try retryingTransientErrors { () throws(StorageError) in
          try moveIntoPlace(newPath, &writing)
        }
        // All that waits for the disk comes before the switch. After it, watches lag behind reads until the caller continues.
        _ = allocateTail(of: environment, writing)
        // After a failure, `syncInstall` tries again and reports it.
        try? syncName(&writing)
        exclusively { adopt(environment, &writing) }
      }
    }
  }

  package func syncInstall() throws(StorageError) {
    try writing.withLock { writing throws(StorageError) in
      try retryingTransientErrors { () throws(StorageError) in try syncName(&writing) }
    }
    options.atStep?(.swapped)
    writing.withLock { closeRetired(&$0) }
  }

  /// Repeats a step that the member cannot continue without, for up to half a minute, while it fails for a
  /// reason that may pass.
  private func retryingTransientErrors(_ body: () throws(StorageError) -> Void) throws(StorageError)
  {
    for _ in 1..<Self.installAttemptsMax {
      do throws(StorageError) {
        return try body()
      } catch {
        guard error.mayPass else { throw error }
        options.willRetry?(error)
        usleep(Self.installPauseMicroseconds)
      }
    }
    try body()
  }

  private func takePrepared(_ path: String) -> LMDBEnvironment? {
    prepared.withLock { prepared in
      defer { prepared = nil }
      return prepared?.path == path ? prepared?.environment : nil
    }
  }

  /// Renames the file at `newPath` over the store's file. Readers keep using the old one, which is still open.
  private func moveIntoPlace(_ newPath: String, _ writing: inout Writing) throws(StorageError) {
    try StorageError.wrapping(Files.move(newPath, to: path))
    writing.nameIsUnsynced = true
    options.atStep?(.renamed)
  }

  /// Uses `environment`, whose file was moved into place, from now on.
  private func adopt(_ environment: LMDBEnvironment, _ writing: inout Writing) {
    if let old = writing.environment { writing.retired.append(old) }
    writing.environment = environment
    show(.open(environment))
    retireReaders()
    publishSizes(environment)
  }

  /// Appends to `copy` the revisions of `source` above the last one in `copy`. Returns how many bytes that
  /// were.
  private func catchUp(
    _ copy: LMDBEnvironment,
    with source: LMDBEnvironment,
    isCancelled: () -> Bool = { false }
  ) throws(StorageError) -> Int {
    var total = 0
    var batch = Self.catchUpBatchBytesMax
    while batch >= Self.catchUpBatchBytesMax {
      if isCancelled() { throw .cancelled }
      batch = 0
      let status = source.inTransaction(flags: MDB_RDONLY) { _, from in
        copyRevisions(copy, from, &batch)
      }
      guard status == 0 else {
        throw StorageError(
          writing: status,
          during: "copying revisions for defragmentation",
          path: path
        )
      }
      total += batch
      source.dropResidentPages()
    }
    return total
  }

  /// Copies about `catchUpBatchBytesMax` bytes at most in one transaction, and adds the number of copied
  /// bytes to `bytes`.
  private func copyRevisions(
    _ copy: LMDBEnvironment,
    _ from: OpaquePointer?,
    _ bytes: inout Int
  ) -> Int32 {
    copy.inTransaction { _, into in
      var key = MDB_val()
      var data = MDB_val()
      let found = mdb_cursor_get(into, &key, &data, MDB_LAST)
      guard found == 0 else { return found }
      let last = RevisionKey.revision(of: key)
      var status = RevisionKey(last ?? .first).withValue { start in
        let status = mdb_cursor_get(from, &start, &data, MDB_SET_RANGE)
        key = start
        return status
      }
      if status == 0, let last, RevisionKey.revision(of: key) == last {
        status = mdb_cursor_get(from, &key, &data, MDB_NEXT)
      }
      while status == 0, bytes < Self.catchUpBatchBytesMax {
        let written = mdb_cursor_put(into, &key, &data, UInt32(MDB_APPEND))
        guard written == 0 else { return written }
        bytes += data.mv_size + key.mv_size
        status = mdb_cursor_get(from, &key, &data, MDB_NEXT)
      }
      return status == MDB_NOTFOUND ? 0 : status
    }
  }

  /// Applies to `copy` the deletions made since it was begun, and the metadata of `source`. Commits must be
  /// blocked.
  private func finish(
    _ copy: LMDBEnvironment,
    with source: LMDBEnvironment,
    deleted: [ChangeRevision]
  ) throws(StorageError) {
    let status = source.inTransaction(flags: MDB_RDONLY) { _, from in
      copy.inTransaction { transaction, cursor in
        do throws(LMDBStatusError) {
          var writer = RecordWriter(cursor)
          for revision in deleted { try writer.remove(revision, transaction, copy.database) }
          var key = MDB_val()
          var data = MDB_val()
          var status = mdb_cursor_get(from, &key, &data, MDB_FIRST)
          while status == 0, RevisionKey.revision(of: key) == nil {
            try LMDBStatusError.check(mdb_put(transaction, copy.database, &key, &data, 0))
            status = mdb_cursor_get(from, &key, &data, MDB_NEXT)
          }
          return status == MDB_NOTFOUND ? 0 : status
        } catch {
          return error.status
        }
      }
    }
    guard status == 0 else {
      throw StorageError(writing: status, during: "finishing defragmentation", path: path)
    }
  }
}
