package import MartletBase
import MartletInjection
import MartletLease
import MartletMVCC
import MartletMembership
package import MartletRaft
import MartletStorage

// Flushes the store, and releases the log entries that are no longer needed.
extension ReplicaMachine {
  // MARK: Flushes

  /// Closes the memtable when it is large enough, with the metadata of exactly this state.
  func flushIfDue(into output: inout ReplicaOutput) {
    if let mark = flushes.takeFlushedMark() {
      output.release = noteStored(mark)
    } else if retention.backup != nil || retention.isPaced, let mark = takeReleasableMark() {
      // These entries are released independently of flushes.
      output.release = mark
    }
    let isOverdue = flushes.isOverdue(applied: applied.index, tick: tickCount, configuration)
    let isRequested = raft.takeSnapshotNeeded() || flushes.sealed.index < repairs.target ?? .zero
    guard !flushes.isFlushing,
      isRequested || isOverdue || store.activeBytes >= unflushedBytesMax.memtable
        || store.wantsFlush || sourceSnapshot.canForget(applied: applied.index)
        || leases.changedCount >= configuration.unstoredLeasesMax
    else { return }
    // When a peer waits for a snapshot and nothing was applied since the last flush, `seal` returns
    // nil: the stored state is sufficient.
    output.flush = seal()
  }

  /// Closes the memtable now, whatever it holds: before a snapshot, a defragmentation or a stop.
  /// Returns nil when a flush is already in progress, nothing was applied since the last one, or the
  /// replica has stopped for a repair.
  package func seal() -> ReplicaOutput.Flush? {
    guard neededRepair == nil else { return nil }
    guard !flushes.isFlushing,
      applied.index != flushes.sealed.index || store.wantsFlush
        || sourceSnapshot.canForget(applied: applied.index)
    else { return nil }
    var members: MemberTable = tables.members
    if InjectedBug.membershipForgotten.isOn { members = flushes.sealed.tables.members }
    var metadata: MetadataChanges =
      StoredMetadata(applied: applied, members: members).encoded()
      + tables.changes(since: flushes.sealed.tables) + leases.takeMetadata()
      + sourceSnapshot.takeMetadata(applied: applied.index)
    if InjectedBug.applyTwice.isOn { metadata.injectLossOfAppliedIndex() }
    guard let job = store.seal(metadata: metadata) else { return nil }
    flushes.begin(tables, at: applied.index, tick: tickCount)
    return ReplicaOutput.Flush(job: job, mark: applied)
  }

  /// Reports that the flusher could not write the sealed memtable because the disk is full; it
  /// keeps trying. If this member can therefore apply nothing more, it steps down so that another can
  /// lead.
  package func flushFailedForSpace() {
    flushes.noteDiskFull()
    reviewLeadership(.flushFailed)
  }

  /// Whether applying waits for the flusher, so that memory stays bounded. A nearly full member cannot hold the writes that follow a
  /// large deletion beside its tombstones. On a full disk, those writes may be needed to free space.
  var hasFullBacklog: Bool {
    let countsTombstones: Bool = space.memory.isNearlyFull && !flushes.isStoreFull
    return (countsTombstones ? store.unflushedBytes : store.backlogBytes)
      >= unflushedBytesMax.backlog
  }

  /// Reports that the flusher has made the sealed memtable durable, up to `mark`.
  package func flushed(to mark: LogMark) {
    flushes.finish(at: mark, isObsolete: mark.index < retention.stored)
  }

  // MARK: Log retention

  /// The memory that the payloads of log entries take.
  package var logPayloadBytes: Int { raft.payloadBytes }

  /// Notes that `count` entries were applied, and drops from memory those that are not needed.
  func retain(applied count: Int, bytes: Int) {
    if var hold = retention.backup.take() {
      hold.noteApplied(count: count, bytes: bytes, position: position)
      retention.backup = hold
    }
    if !isAlone {
      retention.note(
        appliedThrough: applied.index,
        bytes: bytes,
        storeBytes: store.statistics.plainSpace
      )
    }
    compactLog(stepBytes: bytes)
    if let last = retention.packable { raft.pack(toward: last, bytes: bytes) }
  }

  /// Ends the holds for peers that are no longer needed, and releases a part of what they kept.
  func tickRetention() {
    retention.tick(raft.progress, last: raft.lastIndex)
    if retention.isPaced { compactLog(stepBytes: configuration.holdReleaseBytesPerTick) }
  }

  /// Drops the entries from memory that neither a peer nor the backup needs; after a peer's hold, only `stepBytes` of them.
  func compactLog(stepBytes: Int = 0) {
    let last = isAlone ? min(applied.index, retention.backedUp) : retention.droppable
    guard retention.isPaced else { return store.noteFreed(bytes: raft.compact(through: last)) }
    let bytes: Int = raft.compact(toward: last, bytes: stepBytes)
    let total: Int = retention.noteStep(bytes: bytes, isLast: raft.firstIndex > last)
    // Each flush then returns a part to the system. Otherwise the last `free` would unmap it all on this thread.
    if bytes > 0 { store.noteFreed(bytes: total) }
  }

  /// Notes that the store is durable up to `mark`, so that it can be sent to peers as a snapshot.
  /// Returns the mark up to which the log may be released.
  private func noteStored(_ mark: LogMark) -> LogMark? {
    retention.note(stored: mark)
    raft.snapshotAvailable(mark)
    if !isAlone { compactLog() }
    return InjectedBug.releaseTooEarly.isOn ? applied : takeReleasableMark()
  }

  /// The mark up to which the log on the disk may be released, if that has advanced.
  private func takeReleasableMark() -> LogMark? {
    if InjectedBug.releaseTooEarly.isOn { return nil }
    let followsMemory: Bool = !isAlone || retention.isPaced
    return retention.release(behind: followsMemory ? raft.firstIndex - 1 : retention.backedUp)
  }

  /// Reports that the snapshot for `peer` has arrived or failed. Must follow each message of kind
  /// `snapshot`.
  package func reportSnapshot(_ peer: MemberID, success: Bool) {
    retention.settle(peer, success: success)
    raft.reportSnapshot(peer, success: success)
  }
}
