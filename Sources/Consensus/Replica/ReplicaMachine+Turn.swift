import DequeModule
import MartletAuth
import MartletBase
import MartletLease
package import MartletLog
import MartletMVCC
import MartletProto
package import MartletRaft
import MartletStorage

extension ReplicaMachine {
  /// Does everything that the inputs so far allow, and returns the work that is left for the owner.
  package func turn() -> ReplicaOutput {
    var output = ReplicaOutput()
    if isBroken { return output }
    proposeHeld()
    requestReadIndex(into: &output)
    var didWork = true
    while didWork, !isBroken {
      didWork = takeReady(into: &output)
      didWork = applyPending(into: &output) || didWork
      if store.hasManyEvents, let events = store.takeEvents() { output.events.append(events) }
    }
    if isBroken { return output }
    if let events = store.takeEvents() { output.events.append(events) }
    serveReads(into: &output)
    noteLostProposals(into: &output)
    flushIfDue(into: &output)
    output.hasCompaction = hasNewCompaction
    hasNewCompaction = false
    output.corruption = corruption
    corruption = nil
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
  }

  /// Takes one Ready from Raft, if there is one, and hands its parts on.
  private func takeReady(into output: inout ReplicaOutput) -> Bool {
    releaseDelayedMessages(into: &output)
    guard raft.hasReady else { return false }
    let ready = raft.ready()
    lastSequence = ready.sequence
    if let soft = ready.softState { handle(soft) }
    output.messages.append(contentsOf: ready.messages)
    if let hardState = ready.hardState { unwrittenHardState = hardState }
    if let metadata = ready.snapshotToInstall, !install(metadata, into: &output) { return false }
    noteSnapshots(ready.messages)
    if ready.hasWrite && (ready.mustSync || !ready.entriesToAppend.isEmpty) {
      output.writes.append(write(for: ready))
      writesUnderWay.append((ready.sequence, tickCount))
    } else if writesUnderWay.isEmpty {
      raft.persisted(through: ready.sequence)
    }
    for message in ready.messagesAfterPersist {
      delayedMessages.append((ready.sequence, message))
    }
    releaseDelayedMessages(into: &output)
    for entry in ready.committedEntries { pendingBytes += entry.size }
    pending.append(contentsOf: ready.committedEntries)
    take(ready.readStates)
    return true
  }

  private func releaseDelayedMessages(into output: inout ReplicaOutput) {
    guard !delayedMessages.isEmpty else { return }
    let oldestWrite = writesUnderWay.first?.sequence ?? .max
    output.messages.append(
      contentsOf: delayedMessages.filter { $0.sequence < oldestWrite }.map(\.message)
    )
    delayedMessages.removeAll { $0.sequence < oldestWrite }
  }

  private func handle(_ soft: SoftState) {
    if soft.leader != .none && soft.leader != status.leader { status.leaderChanges += 1 }
    status.leader = soft.leader
    status.role = soft.role
    // This must happen before any entry of the new leader is applied: that leader alone decides when
    // the leases that it grants expire.
    if soft.role != .leader { updateLeaseLeadership() }
  }

  /// The most bytes that a batch and an entry take in the log beside the entry's own size.
  private static let batchOverheadBytes = 256
  private static let entryOverheadBytes = 48

  /// The entries and the hard state of a Ready as one unit for the log.
  private func write(for ready: Ready) -> ReplicaOutput.Write {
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
    if let hardState = unwrittenHardState {
      batch.append(hardState: hardState)
      unwrittenHardState = nil
    }
    return ReplicaOutput.Write(batch: batch, mustSync: ready.mustSync, sequence: ready.sequence)
  }

  /// Adds an entry in the form that `Recovery` reads.
  package static func append(_ entry: Entry, to batch: LogBatch) {
    switch entry.payload {
    case .empty:
      batch.append(
        entry: entry.index,
        term: entry.term,
        kind: EntryKind.normal,
        data: UnsafeRawBufferPointer(start: nil, count: 0)
      )
    case .normal(let bytes):
      bytes.withUnsafeBytes { data in
        batch.append(entry: entry.index, term: entry.term, kind: EntryKind.normal, data: data)
      }
    case .configuration(let change):
      Raftpb.ConfChangeV2(change).encoded().withUnsafeBytes { data in
        batch.append(
          entry: entry.index,
          term: entry.term,
          kind: EntryKind.configuration,
          data: data
        )
      }
    }
  }

  /// Applies committed entries, a batch under one hold of the store's lock. Applying waits while
  /// the flusher is far behind, so memory stays bounded.
  private func applyPending(into output: inout ReplicaOutput) -> Bool {
    guard !pending.isEmpty, !hasFullBacklog, !isBroken else { return false }
    var count = 0
    var bytes = 0
    let isComparing = !isAlone
    store.beginBatch()
    while count < min(pending.count, ReplicaConfiguration.applyBatchMax),
      bytes < ReplicaConfiguration.applyBatchBytesMax
    {
      willApply?(pending[count])
      do throws(ReplicaFailure) {
        try apply(pending[count])
      } catch {
        fail(error, into: &output)
        break
      }
      if isComparing { noteHash(of: pending[count].index) }
      bytes += pending[count].size
      count += 1
    }
    meter?.pause()
    store.endBatch()
    guard count > 0 else { return false }
    let last = pending[count - 1]
    applied.index = last.index
    applied.term = last.term
    raft.applied(through: last.index)
    if isAlone {
      // There are no other members that could need these entries.
      raft.compact(through: last.index)
    } else {
      retain(appliedThrough: last.index, bytes: bytes)
    }
    pendingBytes -= bytes
    unsealedLogBytes += bytes
    pending.removeFirst(count)
    return true
  }

  /// Closes the memtable when it is large enough, with the metadata of exactly this state.
  private func flushIfDue(into output: inout ReplicaOutput) {
    if let mark = flushedMark {
      flushedMark = nil
      output.release = noteStored(mark)
    }
    if applied.index == sealed.index { sealedTick = tickCount }
    let isWished = raft.takeSnapshotNeeded()
    guard !isFlushing,
      isWished || store.activeBytes >= configuration.memtableBytesMax || store.wantsFlush
        || isLogLong
        || leases.changedCount >= configuration.unstoredLeasesMax
    else { return }
    // When a peer waits for a snapshot and nothing was applied since the last flush, `seal` returns
    // nil: the stored state will do.
    output.flush = seal()
  }

  /// Whether so much was applied since the last seal that the memtable must be closed even if it holds
  /// little.
  private var isLogLong: Bool {
    unsealedLogBytes >= configuration.unsealedLogBytesMax
      || applied.index - sealed.index >= configuration.unsealedEntriesMax
      || tickCount - sealedTick >= configuration.unsealedTicksMax
  }

  /// Closes the memtable now, whatever it holds: before a snapshot, a defragmentation or a stop.
  /// Returns nil when a flush is under way already or nothing was applied since the last one.
  package func seal() -> ReplicaOutput.Flush? {
    guard !isFlushing, applied.index != sealed.index || store.wantsFlush else { return nil }
    let metadata =
      StoredMetadata(applied: applied, members: tables.members).encoded()
      + tables.changes(since: sealed.tables) + leases.takeMetadata()
    guard let job = store.seal(metadata: metadata) else { return nil }
    isFlushing = true
    sealed = (tables, applied.index)
    unsealedLogBytes = 0
    sealedTick = tickCount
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
    raft.lastIndex - applied.index <= Self.quietEntriesMax && pending.isEmpty && received == nil
  }

  /// Whether writes were handed out that `persisted` was not called for yet.
  package var hasWritesUnderWay: Bool { !writesUnderWay.isEmpty }

  private func refreshStatus() {
    status.term = raft.term
    status.lastIndex = raft.lastIndex
    status.committed = raft.commit
    status.applied = applied.index
    status.isLearner = !isAlone && raft.isLearner
    status.isCorrupt = !tables.alarms.alarms.isEmpty && !isAlone && isCorrupt
    status.readsAreLocal =
      status.role == .leader && isAlone && raft.term(at: raft.commit) == raft.term
  }
}
