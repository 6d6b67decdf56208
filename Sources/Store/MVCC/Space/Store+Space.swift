package import MartletBase
import MartletStorage
import Synchronization

// The space that the content takes in the store's file, and the space that compactions would free.
extension Store {
  /// Publishes the current sums. The lock must be held.
  func noteSpace() {
    index.publishMemory()
    statistics.liveSpaceGauge.store(index.liveSpace, ordering: .relaxed)
    noteHistory()
    guard let tracked = trackedLedger else { return }
    rangeCompactions.historyGauge.store(statistics.stored(tracked.history.file), ordering: .relaxed)
  }

  /// Apply thread.
  @inline(__always)
  func noteHistory() {
    var bytes: Int = space.history.file
    statistics.historySpaceGauge.store(max(0, bytes), ordering: .relaxed)
    if let ranges = space.ranges, statistics.exemptsLimitedHistory.load(ordering: .relaxed) {
      bytes -= ranges.limitedHistory.file
    }
    statistics.chargedHistoryGauge.store(max(0, bytes), ordering: .relaxed)
  }

  /// Converts the ledger's size in the file to that after compression.
  func stored(_ plain: Footprint) -> Footprint {
    Footprint(file: statistics.stored(max(0, plain.file)), memory: max(0, plain.memory))
  }

  /// The bytes of all data in the file and the memtables, including compacted revisions that are not removed yet. Any
  /// thread.
  package var bytesInUse: Int { storage.bytesInUse }

  /// The part of `bytesInUse` that the stored index takes. Any thread.
  package var indexBytes: Int { storage.base.indexBytes }

  /// Apply thread, between batches. It does not wait for the lock.
  package var account: StoreAccount {
    var account = StoreAccount()
    account.live = stored(space.live)
    account.peak = stored(space.peak)
    account.surplus = stored(space.surplus)
    if let ranges = space.ranges { account.limitedHistory = stored(ranges.limitedHistory) }
    account.lastPut = Revision(space.lastPut)
    account.liveKeyCount = statistics.keys
    account.keptMemoryBytes = space.kept.memory
    account.indexBytesUsed = index.publishedBytesUsed.load(ordering: .relaxed)
    account.indexBytesReserved = index.publishedBytesReserved.load(ordering: .relaxed)
    return account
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

  /// The revision at which a compaction would leave an amount within `bytes`, or else the oldest that would leave less; nil if
  /// none is known. It counts like `StoreAccount.surplus`. Apply thread, between batches.
  package func revision(
    keeping bytes: ClosedRange<Int>,
    of resource: Footprint.Resource
  ) -> Revision? {
    let plain: ClosedRange<Int> =
      resource == .file
      ? statistics.plain(bytes.lowerBound)...statistics.plain(bytes.upperBound) : bytes
    return space.revision(keeping: plain, of: resource).map { Revision($0) }
  }
}
