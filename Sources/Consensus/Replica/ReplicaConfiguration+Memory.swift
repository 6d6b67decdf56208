package import MartletBase
import MartletRaft

extension ReplicaConfiguration {
  /// Gives every limit on memory its share of the plan.
  package mutating func fit(to memory: MemoryPlan) {
    memtableBytesMax = memory.memtableBytesMax
    storageBacklogBytesMax = memory.storageBacklogBytesMax
    dataMemory = memory.data
    unappliedBytesMax = memory.unappliedBytesMax
    heldProposalBytesMax = memory.heldProposalBytesMax
    urgentBytesReserved = memory.urgentProposalBytes
    unsealedLogBytesMax = memory.unsealedLogBytesMax
    catchUpBytesMax = memory.catchUpBytesMax
    snapshotHoldBytesMax = memory.snapshotHoldBytesMax
    grownHoldBytesMax = memory.grownHoldBytesMax
    raft.inflightBytesMax = memory.inflightEntryBytesMax
    raft.uncommittedBytesMax = memory.uncommittedBytesMax
    raft.committedBytesMax = memory.committedBytesMax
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
