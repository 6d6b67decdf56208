import MartletBase
import MartletCrypto
import MartletInjection
import MartletLog
import MartletMVCC
import MartletRaft
import MartletReplica
import MartletSimulatedDisks
import MartletStorage

/// The sizes and limits of a run. They are small and vary, so that a few hundred requests reach the paths that a server
/// takes only with much data or load. Each life of a member has its own.
struct Thresholds {
  /// The limits of one life of a member that are not part of its replica's configuration.
  struct Member {
    let stepsPerPause: Int
    let quotaBytes: Int
    /// One in this many stored pairs is not in the page cache; nil for none.
    let coldOneIn: Int?
    /// One in this many turns of a quiet replica runs as if on an event loop; nil for none.
    let inlineOneIn: Int?
    /// The stored index is damaged after this many entries; nil if the store has none.
    let intactIndexEntries: Int?
    let copiedTombstoneBytesMax: Int
    let pieceBytesMax: Int
    /// How many compacted revisions may wait for their deletion.
    let waitingDeletionsMax: Int
    /// The memory for the key index of a snapshot beside the member's own.
    let secondIndexBytesMax: Int
  }

  private var random: SeededGenerator?
  private(set) var keyCount = 0
  private(set) var log = LogConfiguration()

  /// Runs with an injected bug have the first value of each choice, which keeps the seeds that find it the same.
  init(seed: UInt64, broken: InjectedBug?) {
    random = broken == nil ? SeededGenerator(seed: seed ^ 0x517E << 48) : nil
    keyCount = choose(12, 12, 3, 40)
    log = LogConfiguration(
      segmentBytesMax: choose(8 << 10, 8 << 10, 32 << 10),
      firstSegmentBytes: 8 << 10,
      spareBytesMax: choose(8 << 10, 0, 64 << 10),
      readBlockBytes: choose(8 << 10, 4 << 10)
    )
  }

  mutating func nextMember() -> Member {
    Member(
      stepsPerPause: choose(Store.stepsPerPause, 1, 3, 100),
      quotaBytes: choose(16 << 10, 2 << 10, 1 << 20),
      coldOneIn: choose(nil, 1, 4),
      inlineOneIn: choose(nil, 1, 3),
      intactIndexEntries: choose(nil, Int.max, 3, 20),
      copiedTombstoneBytesMax: choose(Store.copiedTombstoneBytesMax, 0, 0, 100),
      pieceBytesMax: choose(MemoryPlan.unlimited.flushPieceBytesMax, 1, 1, 70),
      waitingDeletionsMax: choose(Int.max, 8, 30),
      secondIndexBytesMax: choose(Int.max, 0, 2000)
    )
  }

  /// A new store, whose revisions may go through the record codec.
  mutating func nextStore() -> MemoryDisk.Content {
    let key: SecretKey? = choose(nil, SecretKey([UInt8](repeating: 7, count: SecretKey.byteCount)))
    let encoding = StoreEncoding(compresses: choose(true, false), key: key)
    return choose(false, true) ? MemoryDisk.Content(encoding: encoding) : MemoryDisk.Content()
  }

  mutating func limit(_ replica: inout ReplicaConfiguration, memoryBytes: Int) {
    replica.memtableBytesMax = choose(2 << 10, 256, 16 << 10)
    replica.storageBacklogBytesMax = replica.memtableBytesMax * choose(3, 2, 20)
    replica.unappliedBytesMax = choose(16 << 10, 1 << 10)
    replica.unappliedEntriesMax = choose(replica.unappliedEntriesMax, 8)
    replica.heldProposalBytesMax = choose(replica.heldProposalBytesMax, 5 << 10)
    replica.unstoredLeasesMax = choose(6, 1, 100)
    replica.unsealedEntriesMax = choose(replica.unsealedEntriesMax, 5)
    replica.unsealedTicksMax = choose(replica.unsealedTicksMax, 10)
    replica.catchUpBytesMax = choose(replica.catchUpBytesMax, 2 << 10)
    replica.snapshotHoldBytesMax = choose(32 << 10, 4 << 10)
    replica.holdReleaseBytesPerTick = replica.snapshotHoldBytesMax / 32
    replica.raft.messageBytesMax = choose(4 << 10, 128)
    replica.raft.inflightMessagesMax = choose(replica.raft.inflightMessagesMax, 2)
    replica.raft.inflightBytesMax = choose(replica.raft.inflightBytesMax, 4 << 10)
    replica.raft.committedBytesMax = choose(replica.raft.committedBytesMax, 256)
    // The ceiling is either out of reach or always exceeded, because the reserved memory depends on the size of the system's pages.
    let slackBytes: Int = choose(1 << 30, 1 << 30, 1 << 30, 1 << 30, 0)
    replica.dataMemory = MemoryAllowance(
      bytes: slackBytes == 0 ? 1 : memoryBytes,
      unflushedBytes: 0,
      slackBytes: slackBytes
    )
  }

  private mutating func choose<Value>(_ choices: Value...) -> Value {
    choices[random?.below(choices.count) ?? 0]
  }
}
