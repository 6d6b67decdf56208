import DequeModule
import MartletBase
import MartletInjection
package import MartletLog
import MartletMVCC
import MartletProto
package import MartletRaft

extension ReplicaMachine {
  /// Does everything that the inputs so far allow, and returns the work that is left for the owner.
  /// An inline turn runs on an event loop, so it stops applying before an entry that may take long; see `hasWorkForOwnThread`.
  package func turn(isInline: Bool = false) -> ReplicaOutput {
    checkBetweenTurns()
    isInTurn = true
    defer { isInTurn = false }
    var output = ReplicaOutput()
    turn(isInline: isInline, into: &output)
    return output
  }

  private func turn(isInline: Bool, into output: inout ReplicaOutput) {
    if !isBroken, let failure = neededRepair { fail(failure, into: &output) }
    if isBroken { return }
    space.receivedBytes = 0
    proposeHeld()
    requestReadIndex(into: &output)
    var didWork = true
    while didWork, !isBroken {
      didWork = takeReady(into: &output)
      didWork = applyPending(isInline: isInline, into: &output) || didWork
      if !isBroken, store.hasManyEvents, let events = store.takeEvents() {
        output.events.append(events)
      }
    }
    if isBroken { return }
    if let events = store.takeEvents() { output.events.append(events) }
    reads.takeReady(applied: applied.index, into: &output.readyReads)
    noteLostProposals(into: &output)
    advanceRepair()
    flushIfDue(into: &output)
    finishRepairIfDue(into: &output)
    output.hasCompaction = compactions.takeNew()
    if output.hasCompaction, compactions.holdsResponses { compactions.announce(to: replies) }
    output.corruption = context.takeCorruption()
    refreshStatus()
    updateLeaseLeadership()
    reviewRenewalProbe()
    raiseLevelIfDue()
    raiseRevisionIfDue()
    publishIfDue()
    // A membership change that waited for the previous one can be proposed now.
    proposeHeld()
    compactIfDue(into: &output)
    if raft.hasReady { _ = takeReady(into: &output) }
    if !forwarder.outgoing.isEmpty { output.messages += exchange(&forwarder.outgoing, with: []) }
    assertInvariants()
  }

  /// Ends the replica's work. Nothing more of this turn is sent or written.
  func fail(_ failure: ReplicaFailure, into output: inout ReplicaOutput) {
    isBroken = true
    output.failure = failure
    output.messages = []
    output.writes = []
    switch failure {
    case .needsRepair, .unreadable, .diverged: stopServing(&output)
    default: break
    }
  }

  /// Makes one request for all reads that have none, or whose request was lost. Fails the reads that have waited for
  /// too long.
  private func requestReadIndex(into output: inout ReplicaOutput) {
    let timeout = UInt64(configuration.raft.electionTimeoutTicks)
    reads.requeueLost(leader: raft.leader, term: raft.term, tick: tickCount, timeoutTicks: timeout)
    guard reads.needsRequest else { return }
    let cannotElect = isAlone && raft.leader == .none
    let patience = cannotElect ? 0 : UInt64(configuration.patienceTicks) + 1
    output.lostReads = reads.takeExpired(tick: tickCount, ageTicks: patience)
    guard reads.needsRequest, raft.leader != .none else { return }
    let number = reads.startRequest(
      leader: raft.leader,
      term: raft.term,
      tick: tickCount,
      commit: raft.commit
    )
    raft.requestReadIndex(number)
  }

  /// Takes one Ready from Raft, if there is one, and distributes its parts.
  private func takeReady(into output: inout ReplicaOutput) -> Bool {
    logWrites.releaseMessages(into: &output.messages)
    guard raft.hasReady else { return false }
    let ready = raft.ready()
    if let soft = ready.softState { handle(soft) }
    if !ready.messages.isEmpty { output.messages += ready.messages }
    if let metadata = ready.snapshotToInstall, !install(metadata, into: &output) { return false }
    retention.hold(forSnapshotsIn: ready.messages)
    if let write = logWrites.add(ready, tick: tickCount, makeBatch: { batch(for: ready) }) {
      output.writes.append(write)
      if InjectedBug.ackBeforeSync.isOn { completeWrites(through: write.sequence) }
    } else if logWrites.isEmpty {
      raft.persisted(through: ready.sequence)
    }
    logWrites.releaseMessages(into: &output.messages)
    committed.append(ready.committedEntries)
    reads.confirm(ready.readStates)
    leaseMaintenance.confirm(ready.readStates)
    return true
  }

  private func handle(_ soft: SoftState) {
    if soft.leader != .none && soft.leader != status.leader { status.leaderChanges += 1 }
    if soft.leader != .none { leadership.note(leader: soft.leader, tick: tickCount) }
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
    if ready.replacesLog {
      var mark = applied.snapshotMark
      mark.replacesLog = true
      batch.append(snapshot: mark)
    }
    for entry in ready.entriesToAppend { Self.append(entry, to: batch) }
    return batch
  }

  /// Adds an entry in the form that `Recovery` reads.
  package static func append(_ entry: Entry, to batch: LogBatch) {
    let (kind, data) = entry.payload.stored
    batch.append(entry: entry.index, term: entry.term, kind: kind, data: data)
  }

  /// Applying waits while flushes or the removal of compacted revisions are far behind, so that memory stays bounded.
  var mustWaitToApply: Bool { hasFullBacklog || space.memory.awaitsRemoval }

  /// Applies committed entries, a batch under one hold of the store's lock.
  private func applyPending(isInline: Bool, into output: inout ReplicaOutput) -> Bool {
    guard !committed.entries.isEmpty, !mustWaitToApply, !isBroken else { return false }
    var count = 0
    var bytes = 0
    let isComparing = !isAlone
    swap(&messagesBeforeApply, &output.messages)
    store.beginBatch()
    while count < min(committed.entries.count, ReplicaConfiguration.applyBatchMax),
      bytes < ReplicaConfiguration.applyBatchBytesMax
    {
      let entry = committed.entries[count]
      let request = InternalRequest(of: entry, epoch: configuration.epoch)
      if isInline, let request, slowEntries.mayTakeLong(request, now: now) { break }
      if let request, slowEntries.readsFromDisk(request) {
        if isInline || count > 0 { break }
        coldLoadCount += 1
        slowEntries.loadPairs(for: committed.entries)
      }
      do throws(ReplicaFailure) {
        try apply(entry, request)
        if let failure = neededRepair { throw failure }
      } catch {
        fail(error, into: &output)
        break
      }
      if isComparing { noteHash(of: entry.index) }
      flushes.noteApplied(entryBytes: entry.size)
      bytes += entry.size
      count += 1
    }
    context.meter?.pause()
    store.endBatch()
    if !isBroken { swap(&messagesBeforeApply, &output.messages) }
    guard count > 0 else { return false }
    committed.markApplied(count, bytes: bytes)
    raft.applied(through: applied.index)
    retain(applied: count, bytes: bytes)
    return true
  }

  /// Called regularly in the middle of a long entry. The only method of the replica that it may call is `takeMessagesDuringApply`.
  ///
  /// An entry that deletes millions of keys takes longer than an election timeout. Meanwhile the replica takes no input and does not
  /// tick, so it neither campaigns nor steps down. Its peers would, unless they hear from it.
  package var whileApplying: (() -> Void)? {
    get { store.whilePaused }
    set { store.whilePaused = newValue }
  }

  /// The messages that may be sent while an entry is being applied. They include the appends of the turn so far, so that followers learn
  /// of the commit and apply the entry at the same time as their leader.
  package func takeMessagesDuringApply(withKeepAlives: Bool) -> [RaftMessage] {
    guard neededRepair == nil else { return [] }
    let keepAlives = withKeepAlives ? raft.keepAlives : []
    defer { messagesBeforeApply.removeAll { $0.kind == .app } }
    return messagesBeforeApply.filter { $0.kind == .app } + keepAlives
  }

  /// Whether a full turn has work without any further input: entries that an inline turn has left, or expired leases.
  package var hasWorkForOwnThread: Bool {
    (!committed.entries.isEmpty && !mustWaitToApply) || hasExpiryToPropose
  }

  /// Whether this member is the whole cluster.
  package var isAlone: Bool {
    confState.voters.count == 1 && confState.voters[0] == configuration.memberID
      && confState.learners.isEmpty
  }

  /// The most unapplied entries with which the replica counts as quiet.
  private static let quietEntriesMax: UInt64 = 16

  /// Whether the next turn will be short, as far as the replica knows.
  package var isQuiet: Bool {
    raft.lastIndex - applied.index <= Self.quietEntriesMax && committed.isEmpty
  }

  /// Whether log writes are in flight.
  package var hasWritesUnderWay: Bool { !logWrites.isEmpty }

  private func refreshStatus() {
    status.term = raft.term
    status.lastIndex = raft.lastIndex
    status.durable = raft.durable
    status.leaderlessLastTerm = status.leader == .none ? raft.lastTerm : .zero
    status.committed = raft.commit
    status.applied = applied.index
    status.clock = tables.clock
    status.logState = logState
    status.standing = isAlone || !raft.isLearner ? .voter : isReadReplica ? .readReplica : .learner
    if status.divergence == nil {
      let isAccused: Bool = !tables.alarms.alarms.isEmpty && !isAlone && isCorrupt
      status.condition =
        raft.repairStatus.map { .repairing($0) } ?? (isAccused ? .accused : .serving)
    }
    // Committed entries may still wait to be applied, and an earlier run may have acknowledged them.
    status.readsAreLocal = status.role == .leader && isAlone && applied.term == raft.term
  }
}
