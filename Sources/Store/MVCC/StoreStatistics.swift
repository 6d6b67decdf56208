import MartletStorage
import Synchronization

/// Counters for metrics. Any thread may read them.
package final class StoreStatistics: Sendable {
  let putCounter = Atomic<Int>(0)
  let deleteCounter = Atomic<Int>(0)
  let rangeCounter = Atomic<Int>(0)
  let txnCounter = Atomic<Int>(0)
  let putBytesCounter = Atomic<Int>(0)
  let keyGauge = Atomic<Int>(0)
  let compactedKeyCounter = Atomic<Int>(0)
  /// Both without compression, as `SpaceLedger` counts.
  let liveSpaceGauge = Atomic<Int>(0)
  let historySpaceGauge = Atomic<Int>(0)
  let chargedHistoryGauge = Atomic<Int>(0)
  /// See `Store.exemptLimitedHistoryFromQuota`.
  let exemptsLimitedHistory = Atomic<Bool>(false)

  private let file: any RevisionStorage

  /// Data counts as at least this fraction of its plain size. Keys in memory and snapshots are not compressed, and must stay
  /// bounded by the quota.
  static let compressionRatioMin = 1.0 / 16

  init(of file: any RevisionStorage) {
    self.file = file
  }

  /// Keys put, those within txns included.
  package var puts: Int { putCounter.load(ordering: .relaxed) }
  /// Keys deleted.
  package var deletes: Int { deleteCounter.load(ordering: .relaxed) }
  /// Ranges answered, those within txns included.
  package var ranges: Int { rangeCounter.load(ordering: .relaxed) }
  /// Txns that wrote or could have written.
  package var txns: Int { txnCounter.load(ordering: .relaxed) }
  /// Bytes of all keys and values put.
  package var putBytes: Int { putBytesCounter.load(ordering: .relaxed) }
  /// Keys that there are, without deleted ones.
  package var keys: Int { keyGauge.load(ordering: .relaxed) }
  /// Revisions that compactions have removed.
  package var compactedKeys: Int { compactedKeyCounter.load(ordering: .relaxed) }
  /// About how many bytes of the store's file the pairs take that are there now.
  package var liveSpace: Int { stored(liveSpaceGauge.load(ordering: .relaxed)) }
  /// About how many bytes of the store's file hold the history since the last compaction. What is compacted does not
  /// count, although it is removed a little later.
  package var historySpace: Int { stored(historySpaceGauge.load(ordering: .relaxed)) }
  /// The part of `historySpace` that counts towards the quota, unless all history is compacted for space.
  package var chargedHistorySpace: Int { stored(chargedHistoryGauge.load(ordering: .relaxed)) }
  /// The sum of `liveSpace` and `historySpace` without compression.
  package var plainSpace: Int {
    liveSpaceGauge.load(ordering: .relaxed) + historySpaceGauge.load(ordering: .relaxed)
  }

  /// The file's average, which converts between the ledger's plain sizes and bytes on disk.
  private var compressionRatio: Double { max(file.compressionRatio, Self.compressionRatioMin) }

  func stored(_ plainBytes: Int) -> Int { Int(Double(plainBytes) * compressionRatio) }

  func plain(_ storedBytes: Int) -> Int {
    Int(exactly: (Double(storedBytes) / compressionRatio).rounded()) ?? .max
  }

  /// Adds to a counter that one thread alone changes: cheaper than an atomic addition.
  @inline(__always)
  static func add(_ amount: Int, to counter: borrowing Atomic<Int>) {
    counter.store(counter.load(ordering: .relaxed) &+ amount, ordering: .relaxed)
  }
}
