package import MartletBase
package import MartletInternalProto
package import MartletLog
package import MartletMVCC
package import MartletProto
package import MartletRaft
package import MartletStorage

/// Work that a replica has for its owner after a turn. The owner carries it out in the order of
/// the fields and reports back through the replica's inputs.
package struct ReplicaOutput {
  /// One unit for the log, to be written in order.
  package struct Write: Sendable {
    package var batch: LogBatch
    /// Whether the batch must be on the disk before `persisted(through:)` names its sequence.
    package var mustSync: Bool
    package var sequence: UInt64
  }

  /// A closed memtable for the flusher, and the mark in the log up to which it goes.
  package struct Flush: Sendable {
    package var job: FlushJob
    package var mark: LogMark
  }

  package var writes: [Write] = []

  /// Messages to peers that may leave now.
  package var messages: [RaftMessage] = []

  /// The events of the applied entries, for watches, in order.
  package var events: [EventBlock] = []

  /// Read requests that may be served now: everything up to their index is applied.
  package var readyReads: [UInt64] = []

  /// Read requests that will not be answered.
  package var lostReads: [UInt64] = []

  /// Blocks by event loop: of the loop's proposals up to such a block, those without an answer are not done
  /// and never will be. The answers of the same turn must be delivered first.
  package var proposalsNotDone: [ProposalBlockName] = []

  /// Blocks by event loop: of the loop's proposals up to such a block, this member will never learn the
  /// outcome of those without an answer.
  package var proposalsUnknown: [ProposalBlockName] = []

  package var flush: Flush?

  /// The log may forget everything at or below this mark, which the store now holds durably.
  package var release: LogMark?

  /// The mark of a snapshot that has replaced all state. Watches must continue from the store's
  /// history, since the events in between are not in `events`.
  package var installed: LogMark?

  package var failure: ReplicaFailure?

  /// Whether the repair has finished, so that the owner must remove the `RepairState`.
  package var hasFinishedRepair = false

  /// Whether a compaction was applied and the background work has something to remove.
  package var hasCompaction = false

  /// An automatic compaction that this member proposed was applied.
  package var autoCompaction: CompactionPolicy.Completion?

  /// Set when the alarm CORRUPT was raised for this member, or for all.
  package var corruption: Corruption?

  package init() {}
}

extension ReplicaOutput {
  /// An alarm CORRUPT that is about this member.
  package struct Corruption: Sendable {
    /// The member that the alarm names: this one, or `.none` for all.
    package var member: MemberID
    /// The entry that raised it.
    package var entry: LogIndex
    /// The compared hashes; nil when the alarm was raised by a client's request.
    package var report: Etcdserverpb.CorruptionReport?
  }
}
