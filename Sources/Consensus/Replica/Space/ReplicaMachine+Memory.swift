import MartletBase
import MartletLease
import MartletMVCC
import MartletRaft

// Keeps the account of the data's memory.
extension ReplicaMachine {
  package var memoryAccount: MemoryAccount { space.memory }

  /// Updates the account after entries were applied, and once in each tick, since compactions free memory in the background.
  func updateAccount() {
    guard space.updated?.index != applied.index || space.updated?.tick != tickCount else { return }
    space.updated = (applied.index, tickCount)
    space.store = store.account
    guard let allowance = configuration.dataMemory else { return }
    var seen = MemoryAccount.Observation(space.store)
    let leaseBytes: (used: Int, reserved: Int) = leases.memory
    seen.leaseBytesUsed = leaseBytes.used
    seen.leaseBytesReserved = leaseBytes.reserved
    if case .space = compactionPolicy?.mode { seen.compactsForSpace = true }
    seen.canCompact = store.compactedRevision < store.currentRevision
    space.memory.update(seen, allowance)
    space.indexBytesMax = indexBytesMax(beside: max(leaseBytes.used, leaseBytes.reserved))
    let dataBytes: Int = space.store.indexBytesUsed + leaseBytes.used
    let hasGrown: Bool = dataBytes > space.dataBytes ?? .max
    space.dataBytes = dataBytes
    space.memoryChanged?(space.memory, hasGrown)
  }

  /// A leader also counts the peers with less memory, unless the live keys alone exceed that: no compaction would help them.
  private func indexBytesMax(beside leaseBytes: Int) -> Int {
    var least: Int = space.memory.bytesMax - leaseBytes
    guard raft.role == .leader else { return least }
    for peer in space.peerAllowances {
      let bytes: Int = peer.bytesMax(liveKeyCount: space.store.liveKeyCount) - leaseBytes
      if bytes > space.store.peak.memory { least = min(least, bytes) }
    }
    return least
  }

  /// Replaces the last known allowances of the other members, including learners and read replicas.
  package func notePeerMemory(_ allowances: [MemoryAllowance]) {
    space.peerAllowances = allowances
  }

  /// `observer` is called in turns, with the account and with whether the data has grown.
  package func observeMemory(_ observer: @escaping (MemoryAccount, _ hasGrown: Bool) -> Void) {
    space.memoryChanged = observer
  }
}

extension ReplicaCall where Response == Bool {
  package static func isMemoryFull() -> Self {
    Self { $0.memoryAccount.isFull }
  }
}

extension ReplicaCall where Response == Void {
  package static func notePeerMemory(limitBytes: [Int]) -> Self {
    Self {
      $0.notePeerMemory(limitBytes.compactMap { MemoryAllowance(MemoryBudget(limitBytes: $0)) })
    }
  }
}

/// The replica's state for the decisions about space and memory.
struct SpaceState {
  var store = StoreAccount()
  var memory = MemoryAccount()
  /// The memory that the leases leave for the key index; nil if there is no limit.
  var indexBytesMax: Int?
  /// The memory that the index and the leases use.
  var dataBytes: Int?
  /// When the values above were updated.
  var updated: (index: LogIndex, tick: UInt64)?
  var peerAllowances: [MemoryAllowance] = []
  var memoryChanged: ((MemoryAccount, _ hasGrown: Bool) -> Void)?
}
