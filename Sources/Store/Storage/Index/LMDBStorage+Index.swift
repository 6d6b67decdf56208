import MartletBase
import Synchronization

// The stored index, which spares a start the reading of all records.
extension LMDBStorage {
  /// How many bytes of pairs one step of `extendIndex` reads: the lower bound, and twice what was committed since the previous step,
  /// so that the index gains on any writes. Commits wait meanwhile. The upper bound is twice a replica's largest commit.
  private static let indexStepBytes: ClosedRange<Int> = (16 << 20)...(512 << 20)

  package var indexBytes: Int { published.withLock { $0.summary.index?.space ?? 0 } }

  /// Whether the file has an index that must be replaced by a defragmentation.
  package var hasDamagedIndex: Bool {
    published.withLock { $0.summary.index?.isDamaged == true }
      || current.withLock { $0.environment?.isIndexDamaged.load(ordering: .relaxed) == true }
  }

  /// Whether the file is large enough for an index, and `extendIndex` has work to do.
  package var needsIndex: Bool {
    let summary = published.withLock { $0.summary }
    guard let index = summary.index else { return summary.plainSpace >= options.indexedBytesMin }
    return !index.isComplete && !hasDamagedIndex
  }

  /// Adds the next revisions to the index in one transaction, and returns their share of `plainBytes`.
  /// Commits keep the part that exists up to date.
  @discardableResult
  package func extendIndex() throws(StorageError) -> Int {
    var space = 0
    try transact { environment throws(StorageError) in
      space = try environment.extendIndex(stepBytes: Self.indexStepBytes, path: path)
    }
    return space
  }

  /// Completes the index before `batch` makes the file large enough for one.
  func addIndexIfDue(
    before batch: RevisionBatch,
    in environment: LMDBEnvironment
  ) throws(StorageError) {
    let summary = environment.committed.summary
    guard batch.revisions != nil, summary.index == nil,
      !environment.hasTriedIndex
    else { return }
    var space = summary.plainSpace
    batch.forEachRevision { space += RecordSpace.bytes(ofPair: $1.bytes.count) }
    guard space >= options.indexedBytesMin else { return }
    environment.hasTriedIndex = true
    // A transaction keeps its pages in memory, and the index of long keys is nearly as large as their records.
    let bytes: Int = memory.firstIndexStepBytes
    while try environment.extendIndex(stepBytes: bytes...bytes, path: path) > 0 {}
  }

  package var startsFromIndex: Bool {
    options.mayStartFromIndex && published.withLock { $0.summary.index?.isComplete == true }
      && !hasDamagedIndex && (try? unfinishedFlush()) == nil
  }

  package func scanIndex(_ visit: IndexVisitor) throws(StorageError) {
    let environment = try use().0
    defer { environment.uses.subtract(1, ordering: .releasing) }
    let snapshot = try LMDBSnapshot(of: environment, path: path)
    defer { snapshot.close() }
    try snapshot.scanIndex(visit)
    suspendedCheck.withLock { $0 = nil }
    published.withLock { $0.hasSkippedRecords = true }
  }

  /// Whether the start has read the index instead of the records, so that these have not been verified.
  package var hasSkippedRecords: Bool { published.withLock { $0.hasSkippedRecords } }
}

extension LMDBEnvironment {
  /// See `LMDBStorage.extendIndex`. One thread at a time may call it, and not during a commit.
  func extendIndex(stepBytes: ClosedRange<Int>, path: String) throws(StorageError) -> Int {
    guard committed.summary.index?.isComplete != true else { return 0 }
    let total: Int = committed.summary.plainSpace
    let growth: Int = max(0, total - (spaceAtIndexStep ?? total))
    let bytesMax: Int = min(stepBytes.lowerBound + 2 * growth, stepBytes.upperBound)
    spaceAtIndexStep = total
    if syncsCommits { try checkPages(changedBy: [], DeletionPlan(), path: path) }
    let snapshot = try LMDBSnapshot(of: self, path: path)
    defer { snapshot.close() }
    var space = 0
    var first = committed.summary.index?.end ?? .first
    try write(path: path) { writer throws(StorageError) in
      let index = writer.beginIndex()
      let isAtEnd = try snapshot.forEachRevision(from: first) {
        revision,
        value throws(StorageError) in
        first = revision.successor
        index.extend(to: first)
        try index.set(revision, to: value)
        space += RecordSpace.bytes(ofPair: value.bytes.count)
        return space < bytesMax
      }
      if isAtEnd { index.extend(to: .last) }
    }
    return space
  }
}

extension LMDBSnapshot {
  /// Visits the blocks of the index, if there is one. Damage is noted for the index, and not for the store.
  func scanIndex(
    isCancelled: () -> Bool = { false },
    _ visit: IndexVisitor
  ) throws(StorageError) {
    let summary: StoreSummary = try summary()
    guard summary.index?.isDamaged == false else { return }
    func didRead(_ bytes: Int) throws(StorageError) {
      if isCancelled() { throw .cancelled }
      noteRead(bytes)
    }
    do throws(StorageError) {
      try IndexCursor(records.cursor, environment).scan(summary, didRead: didRead, visit)
    } catch {
      if error.isDamage { environment.isIndexDamaged.store(true, ordering: .relaxed) }
      throw error
    }
  }
}
