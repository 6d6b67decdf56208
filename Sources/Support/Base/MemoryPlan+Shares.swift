// The size of each buffer, queue and cache, in bytes unless its name says otherwise. Its user documents what happens when it is full.

// The replica and its peers.
extension MemoryPlan {
  /// Smaller memtables would be flushed for each large value.
  package static let memtableBytesMin: Int = 1 << 20

  package var memtableBytesMax: Int { max(scaled(8 << 20), Self.memtableBytesMin) }
  package var storageBacklogBytesMax: Int {
    min(256 << 20, max(fraction(32), 2 * Self.memtableBytesMin))
  }
  package var unappliedBytesMax: Int { scaled(128 << 20) }
  package var heldProposalBytesMax: Int { scaled(64 << 20) }
  package var urgentProposalBytes: Int { scaled(16 << 20) }
  package var unsealedLogBytesMax: Int { scaled(64 << 20) }
  package var catchUpBytesMax: Int { scaled(32 << 20) }
  package var snapshotHoldBytesMax: Int { scaled(256 << 20) }
  package var grownHoldBytesMax: Int { fraction(8) }
  package var inflightEntryBytesMax: Int { scaled(64 << 20) }
  package var uncommittedBytesMax: Int { scaled(256 << 20) }
  package var committedBytesMax: Int { scaled(64 << 20) }
  package var peerQueueBytesMax: Int { scaled(80 << 20) }
  package var peerReceivedBytesMax: Int { min(128 << 20, fraction(32)) }
}

// The store.
extension MemoryPlan {
  package var storeCacheBytes: Int { scaled(64 << 20) }
  package var keptMemtableBytesMax: Int { scaled(16 << 20) }
  /// LMDB keeps the pages of a transaction in memory, and larger ones are no faster.
  package var flushPieceBytesMax: Int { max(1 << 20, scaled(4 << 20)) }
  package var scanResidentBytesMax: Int { scaled(32 << 20) }
  package var fetchedRecordBytesMax: Int { scaled(4 << 20) }
  package var copiedRecordBytesMax: Int { scaled(16 << 20) }
  package var firstIndexStepBytes: Int { scaled(32 << 20) }
  package var conversionStepBytes: Int { scaled(8 << 20) }
  package var indexBatchBytesMax: Int { min(192 << 20, fraction(64)) }
  package var readAheadBytesMax: Int { scaled(16 << 20) }
  package var coldWriteBytesMax: Int { scaled(256 << 20) }
  package var gatheredRangeBytesMax: Int { fraction(16) }
  package var sortSampleBytesMax: Int { max(1 << 20, scaled(2 << 20)) }
  package var droppedRevisionCountMax: Int { scaled(128 << 10) }
  package var waitingDeletionCountMax: Int { scaled(16 << 20) }
  /// Each deletion of a transaction may change a page of its own, which stays in memory until the commit.
  package var transactionDeletionCountMax: Int { max(2000, scaled(10_000)) }
  package var packedBlockCountMax: Int { max(2, scaled(16)) }
}

// Watches.
extension MemoryPlan {
  package var watchBytesMax: Int { max(fraction(8), 4 << 20) }
  /// One connection may use half of the member's share, however many event loops there are.
  package var loopWatchBytesMax: Int { min(scaled(1 << 30), watchBytesMax / 2) }
  package var batchEventBytesMax: Int { max(scaled(16 << 20), 1 << 20) }
  package var revisionEventBytesMax: Int { max(scaled(4 << 20), 256 << 10) }
  package var recentEventBytesMax: Int { scaled(8 << 20) }
  package var pendingEventBytesMax: Int { scaled(32 << 20) }
  package var watchOutputBytesMax: Int { perEventLoop(256 << 20, divisor: 8) }
  package var deepWatchBufferBytes: Int { scaled(2 << 20) }
  package var assembledMessageBytesMax: Int { scaled(32 << 20) }
}

// Requests and connections.
extension MemoryPlan {
  package var proposalBytesMax: Int { scaled(64 << 20) }
  package var unansweredProposalBytesMax: Int { perEventLoop(128 << 20) }
  package var largeRequestBytesMax: Int { scaled(8 << 20) }
  package var waitingLargeRequestBytesMax: Int { perEventLoop(512 << 20) }
  package var waitingReadBytesMax: Int { perEventLoop(64 << 20) }
  package var responseBytesMax: Int { scaled(512 << 20) }
  /// With little memory the messages are shorter, because a caller in this process holds several copies of each.
  package var rangeMessageBytesMax: Int { isReduced ? max(scaled(4 << 20), 256 << 10) : .max }
  package var historyRequestBytesMax: Int { scaled(16 << 20) }
  /// Users, roles and permissions are stored as one record, of which a flush holds several copies.
  package var authStateBytesMax: Int { fraction(32) }
  package var auditBufferBytesMax: Int { scaled(16 << 20) }
  package var partialMessageBytesMax: Int { scaled(512 << 20) }
  package var undecidedCallBytesMax: Int { scaled(64 << 20) }
  /// For each direction of one connection.
  package var connectionBytesMax: Int { scaled(64 << 20) }
  /// The rest of a large response stays in the process, so that small ones can be sent before it. A cgroup counts sockets' buffers.
  package var socketUnsentBytesMax: Int { max(scaled(256 << 10), 16 << 10) }
  package var httpPieceBytes: Int { scaled(256 << 10) }
  package var jsonBodyBytesMax: Int { scaled(128 << 20) }
  package var jsonLineBytesMax: Int { max(scaled(16 << 20), 4 << 20) }
}

// The v2 API.
extension MemoryPlan {
  package var v2HistoryBytesMax: Int { scaled(16 << 20) }
  package var v2WatcherBytesMax: Int { scaled(32 << 20) }
  package var v2ListingBytesMax: Int { scaled(128 << 20) }
  package var v2RevisionBytesMax: Int { max(scaled(8 << 20), 2 << 20) }
  /// A read holds several copies of a value.
  package var v2ReadCountMax: Int { max(2, fraction(64 << 20)) }
}

// The backup and the standby.
extension MemoryPlan {
  /// The default of `--backup-buffer-bytes`, and its bound: an outage of the target fills that buffer on all members at once.
  package var backupBufferBytes: Int { scaled(256 << 20) }
  package var backupBufferBytesMax: Int { max(fraction(4), Self.limitBytesMin / 4) }
  package var prefetchedObjectBytesMax: Int { scaled(4 << 20) }
  package var standbyUnappliedBytesMax: Int { scaled(16 << 20) }
}

// The gRPC proxy.
extension MemoryPlan {
  package var proxyCacheBytesMax: Int { scaled(64 << 20) }
  /// A response is held twice while it is relayed.
  package var proxyResponseBytesMax: Int { fraction(3) }
  package var proxyWatchBytesMax: Int { fraction(4) }
  /// For the pages of the program, and for the work between two measurements.
  package var proxyReserveBytes: Int { max(16 << 20, fraction(16)) }
}

// The allocator.
extension MemoryPlan {
  /// The most free memory that stays at the end of each of malloc's heaps.
  package var keptHeapBytesMax: Int { scaled(32 << 20) }
  /// The memory of a smaller backlog is kept for reuse.
  package var trimmedBacklogBytesMin: Int { scaled(64 << 20) }
  /// The memory that must stay free while the key index of a snapshot grows alongside the member's own.
  package var secondIndexReserveBytes: Int { max(32 << 20, scaled(256 << 20)) }
}
