package import MartletBase
import MartletRaft

extension ReplicaConfiguration {
  /// Smaller memtables would be flushed for each large value.
  package static let memtableBytesMin = 1 << 20
  static let storageBacklogBytesDefault: Int = 256 << 20

  /// A backlog takes its memory twice, because LMDB keeps the pages of its largest transaction.
  static func storageBacklogBytesMax(for budget: MemoryBudget) -> Int {
    let share: Int = max((budget.limitBytes ?? .max) / 32, 2 * memtableBytesMin)
    return min(storageBacklogBytesDefault, share)
  }

  /// Shrinks every limit on memory to its share of the budget.
  package mutating func fit(to budget: MemoryBudget) {
    memtableBytesMax = max(budget.scaled(memtableBytesMax), Self.memtableBytesMin)
    storageBacklogBytesMax = min(storageBacklogBytesMax, Self.storageBacklogBytesMax(for: budget))
    dataMemory = MemoryAllowance(budget)
    unappliedBytesMax = budget.scaled(unappliedBytesMax)
    heldProposalBytesMax = budget.scaled(heldProposalBytesMax)
    urgentBytesReserved = budget.scaled(urgentBytesReserved)
    unsealedLogBytesMax = budget.scaled(unsealedLogBytesMax)
    catchUpBytesMax = budget.scaled(catchUpBytesMax)
    snapshotHoldBytesMax = budget.scaled(snapshotHoldBytesMax)
    grownHoldBytesMax = (budget.limitBytes ?? .max) / 8
    raft.inflightBytesMax = budget.scaled(raft.inflightBytesMax)
    raft.uncommittedBytesMax = budget.scaled(raft.uncommittedBytesMax)
    raft.committedBytesMax = budget.scaled(raft.committedBytesMax)
  }

  /// How many bytes of entries are kept for the receiver of a snapshot. `storeBytes` is the size of the store without compression.
  /// The receiver can catch up if clients write at up to an eighth of the rate at which the snapshot is sent.
  package func snapshotHoldBytesMax(storeBytes: Int) -> Int {
    max(snapshotHoldBytesMax, min(storeBytes / 8, grownHoldBytesMax))
  }

  /// The most bytes of applied entries that a start loads from the log: all that a member with these limits keeps there.
  /// The log has more if it was written with more memory.
  package func recoveredBytesMax(backupBufferBytes: Int) -> Int {
    max(catchUpBytesMax, backupBufferBytes / BackupHold.bufferFactor) + unsealedLogBytesMax
  }
}
