import DequeModule
import MartletBase
import MartletLease
package import MartletLog
import MartletMVCC
import MartletProto
package import MartletRaft
import MartletStorage

extension ReplicaMachine {
  /// Does everything that the inputs so far allow, and returns the work that is left for the owner.
  /// A brief turn stops applying before an entry that may take long; see `hasWorkForOwnThread`.
  package func turn(isBrief: Bool = false) -> ReplicaOutput {
    var output = ReplicaOutput()
    if !isBroken, let failure = neededRepair { fail(failure, into: &output) }
    if isBroken { return output }
    proposeHeld()
    requestReadIndex(into: &output)
    var didWork = true
    while didWork, !isBroken {
      didWork = takeReady(into: &output)
      didWork = applyPending(isBrief: isBrief, into: &output) || didWork
      if !isBroken, store.hasManyEvents, let events = store.takeEvents() {
        output.events.append(events)
      }
    }
    if isBroken { return output }
    if let events = store.takeEvents() { output.events.append(events) }
    reads.takeReady(applied: applied.index, into: &output.readyReads)
    noteLostProposals(into: &output)
    advanceRepair()
    flushIfDue(into: &output)
    finishRepairIfDue(into: &output)
    output.hasCompaction = hasNewCompaction
    if hasNewCompaction, !waitingCompactions.isEmpty { announceWaitingCompactions() }
    hasNewCompaction = false
    output.corruption = context.takeCorruption()
    refreshStatus()
    updateLeaseLeadership()
    raiseLevelIfDue()
    publishIfDue()
    // A change that waited for the one before may go on.
    proposeHeld()
    compactIfDue(into: &output)
    if raft.hasReady { _ = takeReady(into: &output) }
    output.messages += forwarder.outgoing
    forwarder.outgoing.removeAll()
    reportRequiredLevel(into: &output)
    return output
  }

  /// Ends the replica's work. Nothing more of this turn is sent or written.
  func fail(_ failure: ReplicaFailure, into output: inout ReplicaOutput) {
    isBroken = true
    output.failure = failure
    output.messages = []
    output.writes = []
    if case .needsRepair = failure { stopServing(&output) }
  }

  /// Takes one Ready from Raft, if there is one, and hands its parts on.
  private func takeReady(into output: inout ReplicaOutput) -> Bool {
    logWrites.releaseMessages(into: &output.messages)
    guard raft.hasReady else { return false }
    let ready = raft.ready()
    if let soft = ready.softState { handle(soft) }
    output.messages.append(contentsOf: ready.messages)
    if let metadata = ready.snapshotToInstall, !install(metadata, into: &output) { return false }
    noteSnapshots(ready.messages)
    if let write = logWrites.add(ready, tick: tickCount, makeBatch: { batch(for: ready) }) {
      output.writes.append(write)
    } else if logWrites.isEmpty {
      raft.persisted(through: ready.sequence)
    }
    logWrites.releaseMessages(into: &output.messages)
    committed.append(ready.committedEntries)
    reads.confirm(ready.readStates)
    return true
  }

  private func handle(_ soft: SoftState) {
    if soft.leader != .none && soft.leader != status.leader { status.leaderChanges += 1 }
    if soft.leader != .none { preference.noteLeader(soft.leader, tick: tickCount) }
    status.leader = soft.leader
    status.role = soft.role
    // This must happen before any entry of the new leader is applied: that leader alone decides when
    // the leases that it grants expire.
    if soft.role != .leader { updateLeaseLeadership() }
  }

  /// The most bytes that a batch and an entry take in the log beside the entry's own size.
  private static let batchOverheadBytes = 256
  private static let entryOverheadBytes = 48

  /// Encodes the snapshot and the entries of a Ready for the log.
  private func batch(for ready: Ready) -> LogBatch {
    var bytes = Self.batchOverheadBytes
    for entry in ready.entriesToAppend { bytes += entry.size + Self.entryOverheadBytes }
    let batch = LogBatch(capacity: bytes)
    if ready.snapshotToInstall != nil {
      var mark = applied.snapshotMark
      mark.replacesLog = true
      batch.append(snapshot: mark)
    }
    for entry in ready.entriesToAppend {
      noteLevel(in: entry)
      Self.append(entry, to: batch)
    }
    return batch
  }

  /// Adds an entry in the form that `Recovery` reads.
  package static func append(_ entry: Entry, to batch: LogBatch) {
    let (kind, data) = entry.payload.stored
    batch.append(entry: entry.index, term: entry.term, kind: kind, data: data)
  }

  /// Applies committed entries, a batch under one hold of the store's lock. Applying waits while
  /// the flusher is far behind, so memory stays bounded.
  private func applyPending(isBrief: Bool, into output: inout ReplicaOutput) -> Bool {
    guard !committed.entries.isEmpty, !hasFullBacklog, !isBroken else { return false }
    var count = 0
    var bytes = 0
    let isComparing = !isAlone
    swap(&messagesBeforeApply, &output.messages)
    store.beginBatch()
    while count < min(committed.entries.count, ReplicaConfiguration.applyBatchMax),
      bytes < ReplicaConfiguration.applyBatchBytesMax
    {
      let entry = committed.entries[count]
      if isBrief, mayTakeLong(entry) { break }
      if readsFromDisk(entry) {
        if isBrief || count > 0 { break }
        loadPairs()
      }
      do throws(ReplicaFailure) {
        try apply(entry)
        if let failure = neededRepair { throw failure }
      } catch {
        fail(error, into: &output)
        break
      }
      if isComparing { noteHash(of: entry.index) }
      bytes += entry.size
      count += 1
    }
    context.meter?.pause()
    store.endBatch()
    if !isBroken { swap(&messagesBeforeApply, &output.messages) }
    guard count > 0 else { return false }
    committed.markApplied(count, bytes: bytes)
    flushes.noteApplied(bytes: bytes)
    raft.applied(through: applied.index)
    retain(applied: count, bytes: bytes)
    return true
  }

  /// Closes the memtable when it is large enough, with the metadata of exactly this state.
  private func flushIfDue(into output: inout ReplicaOutput) {
    if let mark = flushes.takeFlushedMark() {
      output.release = noteStored(mark)
    } else if retention.backup != nil, let mark = takeReleasableMark() {
      // The backup releases entries independently of flushes.
      output.release = mark
    }
    let isOverdue = flushes.isOverdue(applied: applied.index, tick: tickCount, configuration)
    let isWished = raft.takeSnapshotNeeded() || flushes.sealed.index < repairs.target ?? .zero
    guard !flushes.isFlushing,
      isWished || isOverdue || store.activeBytes >= configuration.memtableBytesMax
        || store.wantsFlush || leases.changedCount >= configuration.unstoredLeasesMax
    else { return }
    // When a peer waits for a snapshot and nothing was applied since the last flush, `seal` returns
    // nil: the stored state will do.
    output.flush = seal()
  }

  /// Closes the memtable now, whatever it holds: before a snapshot, a defragmentation or a stop.
  /// Returns nil when a flush is already in progress, nothing was applied since the last one, or the
  /// replica has stopped for a repair.
  package func seal() -> ReplicaOutput.Flush? {
    guard neededRepair == nil else { return nil }
    guard !flushes.isFlushing, applied.index != flushes.sealed.index || store.wantsFlush else {
      return nil
    }
    let metadata =
      StoredMetadata(applied: applied, members: tables.members).encoded()
      + tables.changes(since: flushes.sealed.tables) + leases.takeMetadata()
    guard let job = store.seal(metadata: metadata) else { return nil }
    flushes.begin(tables, at: applied.index, tick: tickCount)
    return ReplicaOutput.Flush(job: job, mark: applied)
  }

  /// Whether this member is the whole cluster.
  package var isAlone: Bool {
    confState.voters.count == 1 && confState.voters[0] == configuration.memberID
      && confState.learners.isEmpty
  }

  /// The most entries that are not applied yet when the replica has little to do.
  private static let quietEntriesMax: UInt64 = 16

  /// Whether the next turn will be short, as far as the replica knows.
  package var isQuiet: Bool {
    raft.lastIndex - applied.index <= Self.quietEntriesMax && committed.isEmpty
  }

  /// Whether writes were handed out that `persisted` was not called for yet.
  package var hasWritesUnderWay: Bool { !logWrites.isEmpty }

  private func refreshStatus() {
    status.term = raft.term
    status.lastIndex = raft.lastIndex
    status.committed = raft.commit
    status.applied = applied.index
    status.isLearner = !isAlone && raft.isLearner
    status.isReadReplica = status.isLearner && isReadReplica
    status.repair = raft.repairStatus
    status.isCorrupt =
      status.repair != nil || (!tables.alarms.alarms.isEmpty && !isAlone && isCorrupt)
    status.readsAreLocal =
      status.role == .leader && isAlone && raft.term(at: raft.commit) == raft.term
  }
}
