package import MartletBase
package import MartletRaft

/// The identity, the limits and the times of a replica.
package struct ReplicaConfiguration: Sendable {
  package var memberID: MemberID
  package var raft: RaftConfiguration

  /// A random number, drawn anew at each start. An entry with another epoch was proposed by another
  /// member or before a restart, and no call here waits for its answer.
  package var epoch: UInt64

  /// How many event loops take requests; handles number them from 0.
  package var loopCount: Int

  /// The name and the client URLs under which this member publishes itself.
  package var name: String
  package var clientURLs: [String]

  /// Whether a change of the membership must leave a quorum of started members.
  package var isReconfigurationStrict = true

  /// Whether a leader makes a learner that has caught up a voter by itself.
  package var promotesLearners = false

  /// Leadership moves to the healthy voter with the highest value; see `LeadershipPolicy`.
  package var leaderPriority = 0

  /// Whether the first election timeout is shortened once another voter is connected.
  package var advancesFirstTimeout = false

  /// The highest feature level to which this member lets the cluster rise.
  package var offeredLevel = FeatureLevel.supported

  /// A memtable is closed for flushing when it holds this many bytes. The store keeps the memory that
  /// its largest transaction needed, so a higher limit would cost memory permanently.
  package var memtableBytesMax: Int = MemoryPlan.unlimited.memtableBytesMax

  /// A memtable is also closed when this many leases were granted, changed or ended since the last
  /// time.
  package var unstoredLeasesMax = 10_000

  /// How much longer leases live after a change of leader, in nanoseconds: an election timeout, during
  /// which the old leader may have gone on renewing them. A leader that was paused for longer than this
  /// also waits this long before it lets anything expire, so that clients can renew.
  package var leaseExtensionNanoseconds: UInt64 = 1_000_000_000

  /// How many ticks there are in a second.
  package var ticksPerSecond = 10

  /// The most ticks for which proposals and reads wait for a leader: as long as clients wait for their
  /// answers.
  package var patienceTicks = 70

  /// Applying waits for the flusher when memtables hold this many bytes together.
  package var storageBacklogBytesMax: Int = MemoryPlan.unlimited.storageBacklogBytesMax

  /// Proposals and appends are refused while this many bytes of committed entries wait to be applied.
  package var unappliedBytesMax: Int = MemoryPlan.unlimited.unappliedBytesMax

  /// Proposals are refused while this many bytes of them wait for a leader.
  package var heldProposalBytesMax: Int = MemoryPlan.unlimited.heldProposalBytesMax

  /// Proposals are refused while this many entries of the log are not applied.
  package var unappliedEntriesMax: UInt64 = 100_000

  /// The part of Raft's limit on uncommitted bytes that is reserved for the member's own proposals
  /// (revocations, alarms), however many clients there are.
  package var urgentBytesReserved: Int = MemoryPlan.unlimited.urgentProposalBytes

  /// The cluster's version as it appears in answers, such as `3.6`.
  package var clusterVersion = ""

  /// A memtable is closed, however little it holds, when this many bytes of entries were applied since
  /// the last time. Otherwise requests that change nothing would make the log grow without bound.
  package var unsealedLogBytesMax: Int = MemoryPlan.unlimited.unsealedLogBytesMax

  /// A memtable is closed after this many applied entries, which bounds what a restart has to replay.
  package var unsealedEntriesMax: UInt64 = 1_000_000

  /// A memtable is closed after this many ticks, so that the store's file follows the log on a quiet member too.
  package var unsealedTicksMax = UInt64.max

  /// How many applied entries stay in memory and in the log for members that lag.
  package var catchUpEntriesMax: UInt64 = 5000

  /// Fewer applied entries stay when they have more than this many bytes together.
  package var catchUpBytesMax: Int = MemoryPlan.unlimited.catchUpBytesMax

  /// While a snapshot is being sent to a member, entries after it stay in memory up to this many bytes.
  package var snapshotHoldBytesMax: Int = MemoryPlan.unlimited.snapshotHoldBytesMax
  /// A large store takes longer to send, so that limit grows with the store, up to this many bytes.
  package var grownHoldBytesMax = 0
  /// How fast those entries are released afterwards. Freeing a gigabyte of memory or of log files at once stops the member for seconds.
  package var holdReleaseBytesPerTick: Int = 8 << 20

  /// How many entries are applied under one hold of the store's lock.
  package static let applyBatchMax = 1024

  /// How many bytes of entries are applied under one hold of the store's lock, roughly. Readers and
  /// other writers wait for the lock meanwhile. The limits of unflushed data are checked between batches, so a batch
  /// must not be larger than the smallest memtable.
  package static let applyBatchBytesMax = MemoryPlan.memtableBytesMin

  /// Once a response has this many bytes, further key-value pairs in it are read after the change, and
  /// not while the store's lock is held. For large pairs the limit applies to all answers of a turn
  /// together.
  package static let replyPairBytesMax = 1 << 20

  /// The mode of automatic compaction; nil when it is disabled.
  package var compaction: CompactionPolicy.Mode?
  /// Nil when the memory of keys and leases has no limit.
  package var dataMemory: MemoryAllowance?

  package init(
    memberID: MemberID,
    epoch: UInt64,
    loopCount: Int,
    name: String,
    clientURLs: [String]
  ) {
    self.memberID = memberID
    self.epoch = epoch
    self.loopCount = loopCount
    self.name = name
    self.clientURLs = clientURLs
    raft = RaftConfiguration(id: memberID)
  }
}
