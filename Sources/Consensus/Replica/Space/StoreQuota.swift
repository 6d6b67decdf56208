import MartletBase
package import MartletMVCC
import Synchronization

/// Decides, before a write is proposed, whether it fits into the quota of `--quota-backend-bytes` and into the memory. Reports,
/// metrics and warnings read the same figures. Thread-safe.
///
/// The space that live pairs and their history since the last compaction take on disk counts, but the size of the file
/// does not. So deletes and compactions free quota without a defragmentation.
package final class StoreQuota: Sendable {
  /// Negative when there is no limit.
  private let limit = Atomic<Int>(-1)
  /// False when history is removed as soon as its space is needed.
  private let countsHistory = Atomic<Bool>(true)
  private let store: Store
  private let leaseBytes = Atomic<Int>(0)
  private let isDiskFull = Atomic<Bool>(false)
  private let lastMemory = Mutex(MemoryAccount())
  private let hasFullMemory = Atomic<Bool>(false)
  private let overflowObserver = Mutex<(@Sendable () -> Void)?>(nil)

  /// The store is full when this share of the quota is used. Below it, a write that does not fit is rejected without an
  /// alarm, and smaller writes succeed.
  private static let fullShare = 0.9

  /// There is no limit before `follow`.
  package init(store: Store) {
    self.store = store
  }

  package func follow(_ rules: SpaceRules) {
    let counts: Bool = if case .space = rules.compaction { false } else { true }
    countsHistory.store(counts, ordering: .relaxed)
    limit.store(rules.quotaBytes ?? -1, ordering: .relaxed)
  }

  /// Nil when there is no limit.
  package var bytesMax: Int? {
    let bytes: Int = limit.load(ordering: .relaxed)
    return bytes < 0 ? nil : bytes
  }

  /// The bytes that count towards the quota.
  package var bytesUsed: Int {
    let history = countsHistory.load(ordering: .relaxed) ? store.statistics.chargedHistorySpace : 0
    // The first sum is an estimate, and the second includes revisions that are being removed.
    return min(
      store.statistics.liveSpace + history + leaseBytes.load(ordering: .relaxed),
      store.bytesCharged
    )
  }

  /// The error for a write that adds `cost` bytes, or nil if it fits. A write that adds nothing is always admitted.
  @inline(__always)
  package func refusal(of cost: Int) -> RequestError? {
    guard cost > 0 else { return nil }
    if isDiskFull.load(ordering: .relaxed) { return .diskFull }
    if isMemoryFull { return .noSpace }
    guard let bytesMax, bytesUsed + cost > bytesMax else { return nil }
    return .noSpace
  }

  /// Whether so little is left that a rejected write raises the NOSPACE alarm.
  package var isFull: Bool {
    if isMemoryFull { return true }
    guard let bytesMax else { return false }
    let used = bytesUsed
    return Double(used) >= Double(bytesMax) * Self.fullShare
      || used + WriteCost.pairOverheadBytes > bytesMax
  }

  /// The replica's last account of the memory.
  package var memory: MemoryAccount { lastMemory.withLock { $0 } }

  /// `memory.rejectsGrowth`, without a lock.
  package var isMemoryFull: Bool { hasFullMemory.load(ordering: .relaxed) }

  /// `observer` is called whenever the data grows although the memory is full, as it does by the writes of other members' clients.
  /// It runs in the replica's turn, and must not wait.
  package func observeOverflow(_ observer: (@Sendable () -> Void)?) {
    overflowObserver.withLock { $0 = observer }
  }

  /// See `ReplicaMachine.observeMemory`.
  package func note(_ memory: MemoryAccount, hasGrown: Bool) {
    lastMemory.withLock { $0 = memory }
    let isFull: Bool = memory.rejectsGrowth
    if isFull != isMemoryFull { hasFullMemory.store(isFull, ordering: .relaxed) }
    if isFull, hasGrown { overflowObserver.withLock { $0 }?() }
  }

  /// Records the number of leases, which take space too.
  package func note(leaseCount: Int) {
    leaseBytes.store(leaseCount * WriteCost.leaseBytes, ordering: .relaxed)
  }

  /// Records whether the disk has no space left for the log or the store's file.
  package func note(isDiskFull: Bool) {
    self.isDiskFull.store(isDiskFull, ordering: .relaxed)
  }
}
