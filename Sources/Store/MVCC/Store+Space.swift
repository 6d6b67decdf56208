package import MartletBase
import MartletStorage
import Synchronization

// What the content takes in the store's file, and which compaction frees how much.
extension Store {
  /// Data counts as at least this fraction of its plain size. Keys in memory and snapshots are not compressed, and must stay
  /// bounded by the quota.
  private static let compressionRatioMin = 1.0 / 16

  /// The ledger counts plain pairs, which is the same on all members. The file's average converts that to bytes on disk.
  private var compressionRatio: Double {
    max(storage.base.compressionRatio, Self.compressionRatioMin)
  }

  func stored(_ plainBytes: Int) -> Int { Int(Double(plainBytes) * compressionRatio) }

  func plain(_ storedBytes: Int) -> Int {
    Int(exactly: (Double(storedBytes) / compressionRatio).rounded()) ?? .max
  }

  /// Publishes the sums of the state at hand. With the lock held.
  func noteSpace() {
    space.mark(current, live: index.liveSpace)
    let (live, kept) = (stored(index.liveSpace), stored(space.kept))
    statistics.liveSpaceGauge.store(live, ordering: .relaxed)
    statistics.historySpaceGauge.store(max(0, kept - live), ordering: .relaxed)
    rangeCompactions.historyGauge.store(stored(space.rangeHistory), ordering: .relaxed)
  }

  /// The bytes of all data in the file and the memtables, including compacted revisions that are not removed yet. Any
  /// thread.
  package var bytesInUse: Int { storage.bytesInUse }

  /// The same, but more if the data compresses better than counts for the quota.
  package var bytesCharged: Int {
    let ratio = storage.base.compressionRatio
    return ratio < Self.compressionRatioMin
      ? Int(Double(bytesInUse) * Self.compressionRatioMin / ratio) : bytesInUse
  }

  /// The oldest revision at which a compaction would leave at most `bytes` in the store's file, as far as is known;
  /// nil when none would. Any thread that does not hold the lock.
  package func revision(keeping bytes: Int) -> Revision? {
    lock.lockForReading()
    defer { lock.unlock() }
    return space.revision(keeping: plain(bytes)).map { Revision($0) }
  }
}
