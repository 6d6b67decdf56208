import CMartletGuardedLMDB
import MartletBase
import Synchronization

extension LMDBEnvironment {
  /// The writer's record of the last commit, so that it does not have to trust the file.
  struct Committed {
    var summary = StoreSummary()
    var dictionaryCount = 0
    /// Nil while it is not certain which header the file has.
    var header: LMDBHeader?
  }

  /// Writes a batch in one transaction, and syncs it if the environment was opened with `syncsCommits`. When it throws,
  /// nothing has changed.
  func commit(_ batch: RevisionBatch, path: String) throws(StorageError) {
    // A revision that is written again must not stay hidden.
    if let first = batch.revisions?.first, first <= committed.summary.lastWritten,
      committed.summary.hiddenCount > 0
    {
      try commit(RevisionBatch(), path: path) { planner throws(StorageError) in
        try planner.packLists(in: first ... .last)
      }
    }
    guard !batch.deletions.isEmpty else { return try commit(batch, DeletionPlan(), path: path) }
    try commit(batch, path: path) { planner throws(StorageError) in
      try planner.delete(batch.deletions)
    }
  }

  /// Commits the revisions and the metadata of a batch, and what `makePlan` plans.
  func commit(
    _ batch: RevisionBatch,
    path: String,
    _ makePlan: (inout DeletionPlanner) throws(StorageError) -> Void
  ) throws(StorageError) {
    let plan: DeletionPlan
    do {
      let snapshot = try LMDBSnapshot(of: self, path: path)
      defer { snapshot.close() }
      var planner = DeletionPlanner(snapshot)
      try makePlan(&planner)
      plan = planner.plan
    }
    try commit(batch, plan, path: path)
    for block in plan.blocks {
      deletedShares[block.list.bound] = plan.deletedShares[block.list.bound]
    }
  }

  private func commit(
    _ batch: RevisionBatch,
    _ plan: DeletionPlan,
    path: String
  ) throws(StorageError) {
    if syncsCommits { try checkPages(changedBy: batch.metadata, plan, path: path) }
    try write(path: path) { writer throws(StorageError) in
      try writer.carryOut(plan)
      try writer.write(batch)
    }
  }

  /// LMDB would corrupt its own memory if it changed a damaged page, so the pages on the way to each key are checked first.
  func checkPages(
    changedBy metadata: MetadataChanges,
    _ plan: DeletionPlan,
    path: String
  ) throws(StorageError) {
    let names = metadata.map { NamedKey.metadata($0.key) }.sorted {
      $0.lexicographicallyPrecedes($1)
    }
    var keys = ([NamedKey.dictionary(committed.dictionaryCount + 1), NamedKey.format] + names).map(
      KeyRange.init
    )
    keys += plan.listKeys
    keys.append(KeyRange(NamedKey.summary))
    keys.append(KeyRange(NamedKey.unfinishedFlush))
    if committed.summary.index != nil { keys += plan.indexKeys }
    keys.append(KeyRange(indexBlock: .last))
    keys += plan.recordKeys
    keys.append(KeyRange(.last ... .last))
    try LMDBStructure.check(
      descriptor,
      checkedHeader(path: path),
      path: path,
      around: keys,
      pageCache: pageCache
    )
  }

  /// The file's newest header, which must be the one that the last commit wrote. No commit may be in progress.
  func checkedHeader(path: String) throws(StorageError) -> LMDBHeader {
    let header = try LMDBHeader.newest(descriptor, path: path)
    guard header == committed.header ?? header else {
      throw .corrupt(path: path, reason: "its header has changed since the last commit")
    }
    return header
  }

  /// Commits what `body` writes. One thread at a time may call it.
  func write(
    path: String,
    _ body: (inout RecordWriter) throws(StorageError) -> Void
  ) throws(StorageError) {
    var transaction: OpaquePointer?
    try checkWrite(martlet_mdb_txn_begin(handle, 0, &transaction), path: path)
    var cursor: LMDBCursor? = nil
    var next: Committed = committed
    do throws(StorageError) {
      let opened = try LMDBCursor(transaction, database, path: path)
      cursor = opened
      if isIndexDamaged.load(ordering: .relaxed) { next.summary.index?.isDamaged = true }
      var writer = RecordWriter(RecordCursor(opened, codec), self, next.summary)
      try body(&writer)
      next.dictionaryCount = try writer.finish(dictionariesStored: next.dictionaryCount)
      next.summary = writer.summary
    } catch {
      // Ending a transaction closes its cursor.
      if cursor?.hasFaulted == true { abandon() } else { mdb_txn_abort(transaction) }
      throw error
    }
    committed.header = nil
    try checkWrite(martlet_mdb_txn_commit(transaction), path: path)
    next.header = try? LMDBHeader.newest(descriptor, path: path)
    committed = next
    codec.sequence.store(next.summary.sequence, ordering: .releasing)
  }

  private func checkWrite(_ status: Int32, path: String) throws(StorageError) {
    guard status != 0 else { return }
    if status == MARTLET_MDB_FAULT { abandon() }
    throw StorageError(writing: status, during: "committing", path: path)
  }
}
