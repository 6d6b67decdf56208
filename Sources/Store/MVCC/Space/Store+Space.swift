package import MartletBase
import MartletStorage
import Synchronization

// The space that the content takes in the store's file, and the space that compactions would free.
extension Store {
  /// Publishes the sums of the state at hand. With the lock held.
  func noteSpace() {
    space.mark(current, live: index.liveSpace)
    let (live, kept) = (index.liveSpace, space.kept)
    statistics.liveSpaceGauge.store(live, ordering: .relaxed)
    statistics.historySpaceGauge.store(max(0, kept - live), ordering: .relaxed)
    rangeCompactions.historyGauge.store(statistics.stored(space.rangeHistory), ordering: .relaxed)
  }

  /// The bytes of all data in the file and the memtables, including compacted revisions that are not removed yet. Any
  /// thread.
  package var bytesInUse: Int { storage.bytesInUse }

  /// The part of `bytesInUse` that the stored index takes. Any thread.
  package var indexBytes: Int { storage.base.indexBytes }

  /// The memory of the key index. Any thread that does not hold the lock.
  package var indexMemoryBytes: Int {
    lock.lockForReading()
    defer { lock.unlock() }
    return index.bytesReserved
  }

  /// The bytes that count against the quota: `bytesInUse`, or more if the data compresses better than the quota allows
  /// for.
  package var bytesCharged: Int {
    let ratio = storage.base.compressionRatio
    return ratio < StoreStatistics.compressionRatioMin
      ? Int(Double(bytesInUse) * StoreStatistics.compressionRatioMin / ratio) : bytesInUse
  }

  /// The oldest revision at which a compaction would leave at most `bytes` in the store's file, as far as is known;
  /// nil when none would. Any thread that does not hold the lock.
  package func revision(keeping bytes: Int) -> Revision? {
    lock.lockForReading()
    defer { lock.unlock() }
    return space.revision(keeping: statistics.plain(bytes)).map { Revision($0) }
  }
}
