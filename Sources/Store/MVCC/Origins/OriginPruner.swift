import Glibc
import MartletBase
import MartletStorage

/// Removes the origins of revisions that a compaction has deleted. Flush thread.
struct OriginPruner {
  /// The most records that one transaction rewrites.
  private static let prunedRecordsMax = 8
  /// A record is kept whole if this many random runs of it are all needed. Checking every run could read a page for each, and
  /// would free little.
  private static let sampledRuns = 16

  private let store: Store
  /// The store's generation when the compaction began. After an install, the pruner changes nothing.
  private let generation: Int
  private let compacted: Int64

  init(_ store: Store, generation: Int, compacted: Int64) {
    self.store = store
    self.generation = generation
    self.compacted = compacted
  }

  private var isCurrent: Bool { store.isUnchanged(since: generation) }

  /// Rewrites some records without the runs that have no stored change any more. Returns false when there are none to
  /// rewrite. The compaction's deletions must have been committed. When it throws it can be called again.
  func step() throws(StorageError) -> Bool {
    // A failed commit can leave the file unreadable, and there may be no other work that would restore it.
    try store.storage.base.restoreReads()
    store.lock.lockForWriting()
    guard isCurrent else {
      store.lock.unlock()
      return true
    }
    let table = store.origins
    table.releaseRecords(through: store.flushes.flushedRevision)
    let places =
      table.recordsToPrune(countMax: Self.prunedRecordsMax, smallBytes: store.originRecordBytes / 2)
      ?? 0..<0
    let old = Array(table.closed[places])
    let next = table.firstRevision(ofRecord: places.upperBound)
    store.lock.unlock()
    guard !old.isEmpty, let next else { return false }
    func show(_ records: [OriginRecord], insteadOf count: Int) {
      lockRestoringReads()
      table.replace(places.lowerBound..<places.lowerBound + count, with: records)
      store.lock.unlock()
    }
    var new: [OriginRecord]
    do throws(StorageError) {
      new = try pruned(old, areFirst: places.lowerBound == 0, before: next)
    } catch {
      guard isCurrent else { return true }
      throw error.isDamage ? store.damage.note(error) : error
    }
    var shownCount = old.count
    if new.map(\.runCount) != old.map(\.runCount) {
      // Readers use the new records from memory while the file changes.
      show(new, insteadOf: shownCount)
      shownCount = new.count
      do throws(StorageError) {
        let changes: MetadataChanges = old.map { ($0.key, nil) } + new.map { ($0.key, $0.bytes) }
        try store.storage.commit(metadata: changes) { isCurrent }
      } catch {
        show(old, insteadOf: shownCount)
        throw error
      }
    }
    for place in new.indices { new[place].bytes = nil }
    show(new, insteadOf: shownCount)
    return true
  }

  /// Takes the lock for writing. After a failed commit, a change may hold it while it waits for this thread to make the
  /// file readable again.
  private func lockRestoringReads() {
    while !store.lock.tryLockForWriting() {
      if (try? store.storage.base.restoreReads()) != nil { return store.lock.lockForWriting() }
      usleep(StoreReader.pauseMicroseconds)
    }
  }

  /// Encodes the runs of `records` that are still needed. `next` is the first revision of the following record.
  private func pruned(
    _ records: [OriginRecord],
    areFirst: Bool,
    before next: Int64
  ) throws(StorageError) -> [OriginRecord] {
    var chunks: [OriginChunk] = []
    for record in records { chunks.append(try store.load(record)) }
    let boundaries: Set<Int64> = boundaryRuns(in: chunks, areFirst: areFirst, before: next)
    let reader = store.storage.base.makeReader()
    let encoder = OriginEncoder()
    var random = SeededGenerator(seed: UInt64(truncatingIfNeeded: compacted &+ next))
    var result: [OriginRecord] = []
    for chunk in chunks {
      let ranges = chunk.runs.map { $0.first...$0.last }
      let sample = ranges.indices.shuffled(using: &random).prefix(Self.sampledRuns).sorted()
      let isWhole = try !reader.hasChanges(in: sample.map { ranges[$0] }).contains(false)
      let areStored = isWhole ? ranges.map { _ in true } : try reader.hasChanges(in: ranges)
      for (run, isStored) in zip(chunk.runs, areStored)
      where isStored || boundaries.contains(run.first) {
        if let finished = encoder.append(run, of: chunk, fullBytes: store.originRecordBytes) {
          result.append(finished)
        }
      }
    }
    if let rest = encoder.record { result.append(rest) }
    return result
  }

  /// The first revisions of the runs that stay without a change, because they have the time from which the store or a compacted range
  /// can be read. That is the newest run at the revision of the compaction, or else the first of all.
  private func boundaryRuns(
    in chunks: [OriginChunk],
    areFirst: Bool,
    before next: Int64
  ) -> Set<Int64> {
    let firstRun: OriginChunk.Run? = areFirst ? chunks.first?.runs.first : nil
    let revisions: [Int64] = [compacted] + store.rangeCompactions.all.map(\.revision)
    var result: Set<Int64> = []
    for revision in revisions where revision < next {
      let newest: OriginChunk.Run? = chunks.compactMap { $0.run(notAfter: revision) }.last
      if let run = newest ?? firstRun { result.insert(run.first) }
    }
    return result
  }
}
