import CMartletGuardedLMDB
import Glibc
import MartletBase
import MartletFiles
import MartletThreads
import Synchronization

extension LMDBStorage {
  /// Rewrites the file without its unused space, and with `encoding`, while readers and commits continue.
  ///
  /// All records are verified, encoded again and appended to a file beside the old one, in rounds: the first round copies what
  /// exists, and each later one what was committed during the round before. (LMDB's own compacting copy would
  /// keep half-empty pages as they are.) Each round also repeats the deletions made meanwhile. Commits wait only for the last
  /// round, usually less than a megabyte. Then the new file is renamed over the old one. Whenever the
  /// process ends, the path leads to the old file or to the complete new one, and a leftover copy is removed
  /// when the store is opened. Readers change to the new file at their next `begin`.
  ///
  /// This runs on the caller's thread and takes as long as copying does. No install runs at the same
  /// time, and it gives up when an install waits.
  package func defragment(isCancelled: () -> Bool) throws(StorageError) {
    try replacing.withLock { _ throws(StorageError) in
      do throws(StorageError) {
        try rewrite(isCancelled: { isCancelled() || waitingInstalls.load(ordering: .relaxed) > 0 })
      } catch .corrupt(path, let reason) {
        throw damage.note(.corrupt(path: path, reason: reason))
      } catch {
        // Damage to the copy says nothing about the store.
        throw error.isDamage ? .io(during: "defragmenting", code: EIO, reason: "\(error)") : error
      }
    }
  }

  private func rewrite(isCancelled: () -> Bool) throws(StorageError) {
    let copyPath = Self.copyPath(of: path)
    unlink(copyPath)
    writing.withLock { $0.deletedSinceCopy = [] }
    defer { writing.withLock { $0.deletedSinceCopy = nil } }
    var replaced = false
    defer { if !replaced { unlink(copyPath) } }
    var copyOptions = environmentOptions(mapBytes: max(options.mapBytes, 2 * bytesOnDisk))
    // Without compression the copy may be much larger.
    copyOptions.mapBytes = max(copyOptions.mapBytes, Int(2 * Double(bytesInUse) / compressionRatio))
    let copy = try LMDBEnvironment(path: copyPath, copyOptions)
    // An empty file is indexed completely in one step.
    if published.withLock({ $0.summary.index != nil }) || plainBytes >= options.indexedBytesMin {
      _ = try copy.extendIndex(stepBytes: 1...1, path: copyPath)
    }
    let activity = activities.begin(needsConversion ? .conversion : .defragmentation)
    defer { activity.end() }
    func isCancelledAfterReport() -> Bool {
      activity.update(done: copy.committed.summary.plainSpace, of: plainBytes)
      return isCancelled()
    }
    var next = ChangeRevision.first
    for round in 0..<Self.catchUpRoundsMax {
      let source = try use().0
      defer { source.uses.subtract(1, ordering: .releasing) }
      let bytes = try catchUp(copy, with: source, from: &next, isCancelled: isCancelledAfterReport)
      try repeatDeletions(in: copy, isCancelled: isCancelled)
      if round == 0 { options.atStep?(.copied) }
      if bytes < Self.catchUpBytesMax { break }
    }
    options.atStep?(.caughtUp)
    try writing.withLock { writing throws(StorageError) in
      guard let source = writing.environment else {
        throw StorageError(lmdb: MDB_PANIC, during: "defragmenting", path: path)
      }
      if let damage = damage.error { throw damage }
      _ = try catchUp(copy, with: source, from: &next)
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
    guard try !LMDBHeader.check(path: path, visitsAllPages: true) else {
      throw .notAStore(path: path, reason: "the file is missing or empty")
    }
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
    try LMDBEnvironment(path: newPath, environmentOptions(mapBytes: options.mapBytes))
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
        // The path leads to the new file now, so readers change to it also if the sync fails.
        defer { exclusively { adopt(environment, &writing) } }
        _ = allocateTail(of: environment, writing)
        try retryingTransientErrors { () throws(StorageError) in try syncName(&writing) }
      }
      options.atStep?(.swapped)
    }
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
    environment.codec.name.withLock { [path] in $0 = path }
    writing.environment = environment
    show(.open(environment))
    retireReaders()
    publishSizes(environment)
  }

  /// Appends to `copy` the revisions of `source` from `next` on, and advances `next`. Returns how many bytes that were.
  private func catchUp(
    _ copy: LMDBEnvironment,
    with source: LMDBEnvironment,
    from next: inout ChangeRevision,
    isCancelled: () -> Bool = { false }
  ) throws(StorageError) -> Int {
    let copier = RecordCopier(from: next, of: source, to: copy)
    while !copier.isFinished {
      if isCancelled() { throw .cancelled }
      let snapshot = try LMDBSnapshot(of: source, path: path)
      defer { snapshot.close() }
      try copy.write(path: Self.copyPath(of: path)) { writer throws(StorageError) in
        let end = (
          stored: writer.summary.storedSpace + Self.catchUpBatchBytesMax,
          plain: copier.copiedBytes + Self.catchUpPlainBytesMax
        )
        while !copier.isFinished, writer.summary.storedSpace < end.stored,
          copier.copiedBytes < end.plain
        {
          try copier.copyBatch(from: snapshot, to: &writer)
        }
      }
    }
    next = copier.next
    return copier.copiedBytes
  }

  /// Applies to `copy` the deletions made since the last call. No later round copies these revisions again.
  private func repeatDeletions(
    in copy: LMDBEnvironment,
    isCancelled: () -> Bool
  ) throws(StorageError) {
    let deleted = writing.withLock { writing in
      defer { writing.deletedSinceCopy = [] }
      return writing.deletedSinceCopy ?? []
    }
    for start in stride(from: 0, to: deleted.count, by: Self.catchUpDeletionsMax) {
      if isCancelled() { throw .cancelled }
      try copy.write(path: Self.copyPath(of: path)) { writer throws(StorageError) in
        for revision in deleted[start...].prefix(Self.catchUpDeletionsMax) {
          try writer.remove(revision)
        }
      }
    }
  }

  /// Applies to `copy` the remaining deletions, and the metadata of `source`. Commits must be
  /// blocked.
  private func finish(
    _ copy: LMDBEnvironment,
    with source: LMDBEnvironment,
    deleted: [ChangeRevision]
  ) throws(StorageError) {
    let snapshot = try LMDBSnapshot(of: source, path: path)
    defer { snapshot.close() }
    try copy.write(path: Self.copyPath(of: path)) { writer throws(StorageError) in
      for revision in deleted { try writer.remove(revision) }
      try snapshot.records.forEachMetadata(from: "") { name, value throws(StorageError) in
        try writer.write(named: NamedKey.metadata(name), value)
        return true
      }
      if let first = try snapshot.records.unfinishedFlush() { try writer.write(.set(first)) }
    }
    // The copy has a digest of its own, which would hide that a record was lost before or while it was made.
    let summary: StoreSummary = try snapshot.summary()
    try snapshot.records.checkNamedKeys(summary)
    guard summary.plainSpace == copy.committed.summary.plainSpace else {
      throw .corrupt(path: path, reason: "its revisions are not those that were written")
    }
  }
}
