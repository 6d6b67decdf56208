package import MartletBase
import MartletLease
import MartletMVCC
import MartletMembership
import MartletRaft

// Keeps the account of the data's memory.
extension ReplicaMachine {
  package var memoryAccount: MemoryAccount { space.memory }

  /// Updates the account after entries were applied, and once in each tick, since compactions free memory in the background.
  func updateAccount() {
    let isCurrent: Bool = space.updated?.index == applied.index && space.updated?.tick == tickCount
    guard !isCurrent || space.memory.awaitsRemoval else { return }
    space.updated = (applied.index, tickCount)
    space.store = store.account
    guard let allowance = space.allowance ?? configuration.dataMemory else { return }
    var seen = MemoryAccount.Observation(space.store)
    let leaseBytes: (used: Int, reserved: Int) = leases.memory
    seen.leaseBytesUsed = leaseBytes.used
    seen.leaseBytesReserved = leaseBytes.reserved
    if case .space = compactionPolicy?.mode { seen.compactsForSpace = true }
    seen.canCompact = store.compactedRevision < store.currentRevision
    seen.isRemoving =
      store.isRemoving && !space.hasRemovalFailed
      && !flushes.isStoreFull
    seen.peerBytesMax = peerBytesMax
    space.memory.update(seen, allowance)
    space.indexBytesMax = indexBytesMax(beside: max(leaseBytes.used, leaseBytes.reserved))
    let dataBytes: Int = space.store.indexBytesUsed + leaseBytes.used
    let hasGrown: Bool = dataBytes > space.dataBytes ?? .max
    space.dataBytes = dataBytes
    space.memoryChanged?(space.memory, hasGrown)
  }

  /// Whether a follower takes further entries. Only its leader's limits would bound those that it has yet to log, and nothing
  /// those that it has yet to apply. The more memory the data takes, the fewer may wait.
  var hasRoomForEntries: Bool {
    let freeBytes: Int = space.memory.ceilingBytes - space.memory.bytesReserved
    let share: Int = max(freeBytes / 8, 2 * ReplicaConfiguration.applyBatchBytesMax)
    let waitingBytes: Int = space.receivedBytes + logWrites.byteCount + committed.byteCount
    return waitingBytes < min(share, configuration.unappliedBytesMax)
  }

  /// A member rejects growth for the other voters, because one that lags or is down would raise its own alarm too late. A voter that
  /// cannot hold the present data must not stop the cluster's writes, since that would not help it.
  private var peerBytesMax: Int {
    var least: Int = .max
    for member in tables.members.members where !member.isLearner {
      guard let peer = space.peers[member.id], peer.canHold(space.memory.bytesUsed)
      else { continue }
      least = min(least, peer.bytesMax(liveKeyCount: space.store.liveKeyCount))
    }
    return least
  }

  /// A leader also counts the peers with less memory, unless the live keys alone exceed that: no compaction would help them.
  private func indexBytesMax(beside leaseBytes: Int) -> Int {
    var least: Int = space.memory.bytesMax - leaseBytes
    guard raft.role == .leader else { return least }
    for peer in space.peers.values {
      let bytes: Int = peer.bytesMax(liveKeyCount: space.store.liveKeyCount) - leaseBytes
      if bytes > space.store.peak.memory { least = min(least, bytes) }
    }
    return least
  }

  /// Replaces `ReplicaConfiguration.dataMemory` after the member's limit has changed.
  package func noteOwnMemory(_ allowance: MemoryAllowance?) {
    space.allowance = allowance
    space.updated = nil
  }

  /// Replaces the last known memory of the other members, including learners and read replicas. Followers keep it too, since they may lead later.
  package func notePeerMemory(_ peers: [MemberID: MemoryAllowance]) {
    space.peers = peers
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
  package static func noteOwnMemory(_ allowance: MemoryAllowance?) -> Self {
    Self { $0.noteOwnMemory(allowance) }
  }

  package static func notePeerMemory(_ peers: [MemberID: MemoryAllowance]) -> Self {
    Self { $0.notePeerMemory(peers) }
  }
}

/// The replica's state for the decisions about space and memory.
struct SpaceState {
  var store = StoreAccount()
  /// Nil while the member has the limit of its start.
  var allowance: MemoryAllowance?
  var memory = MemoryAccount()
  /// The memory that the leases leave for the key index; nil if there is no limit.
  var indexBytesMax: Int?
  /// The memory that the index and the leases use.
  var dataBytes: Int?
  /// When the values above were updated.
  var updated: (index: LogIndex, tick: UInt64)?
  /// Whether the removal of compacted revisions has failed since it last finished. Applying must not wait for it then.
  var hasRemovalFailed: Bool = false
  /// The size of the entries that the leader has sent since the last turn.
  var receivedBytes: Int = 0
  var prefixPolicy = PrefixCompactionPolicy(SpaceRules(quotaBytes: nil, compaction: nil))
  var peers: [MemberID: MemoryAllowance] = [:]
  var memoryChanged: ((MemoryAccount, _ hasGrown: Bool) -> Void)?
}
