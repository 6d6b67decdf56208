package import MartletBase
import MartletProto
package import MartletRaft

// The log as the source of a continuous backup. The uploader calls these methods between two turns.
extension ReplicaMachine {
  /// The state after the last applied entry. Not valid during a batch of the store.
  package var position: StreamPosition {
    var position = StreamPosition(
      index: applied.index,
      term: applied.term,
      revision: revision,
      time: tables.clock,
      hash: stateHash.hash
    )
    position.setbacks = tables.setbacks
    return position
  }

  /// Keeps applied entries until `releaseBackupHold`, up to `bytesMax` of memory. Before the first turn, that
  /// includes the entries that the log on the disk still has. It has no effect if they are held already.
  package func holdLogForBackup(bytesMax: Int) {
    guard retention.backup == nil else { return }
    var hold = BackupHold(after: applied.index, bytesMax: bytesMax)
    hold.addCheckpoint(position)
    retention.backup = hold
    extendBackupHold()
  }

  package func endBackupHold() {
    if retention.backup.take() != nil { compactLog() }
  }

  /// Makes the hold include the older entries that are in memory.
  func extendBackupHold() {
    guard let end = retention.backup?.after,
      let older = raft.appliedEntries(after: raft.firstIndex - 1, through: end, bytesMax: .max)
    else { return }
    retention.backup?.extend(backOver: older)
  }

  /// An estimate of the memory of the entries that are held for the backup.
  package var backupHeldBytes: Int { retention.backup?.heldBytes ?? 0 }

  package func limitBackupHold(bytesMax: Int) {
    retention.backup?.bytesMax = bytesMax
    compactLog()
  }

  /// Releases the applied entries through `index`, a limited number per call so that the replica is not delayed. Returns
  /// whether all are released.
  package func releaseBackupHold(through index: LogIndex) -> Bool {
    let entriesMax: UInt64 = 4096
    guard let after = retention.backup?.after else { return true }
    let end = min(index, applied.index)
    retention.backup?.release(through: min(end, after + entriesMax))
    compactLog()
    return end <= after + entriesMax
  }

  /// Whether the data may be backed up: it is at the minimum level, not suspected of corruption, and not being repaired.
  package var isFitForBackup: Bool {
    acceptsRequests && !isBroken && !status.isCorrupt && neededRepair == nil && tables.isComparable
      && !alarms.contains(AlarmTable.Alarm(.none, .corrupt)) && !isCorrupt
  }

  /// Whether this member leads, and has applied all entries of earlier leaders.
  package var isEstablishedLeader: Bool { raft.role == .leader && applied.term == raft.term }

  /// Whether all applied entries after `index` are in memory.
  package func hasEntries(after index: LogIndex) -> Bool {
    index + 1 >= raft.firstIndex && index <= applied.index
  }

  /// See `RaftNode.appliedEntries`.
  package func appliedEntries(
    after index: LogIndex,
    through end: LogIndex,
    bytesMax: Int
  ) -> [Entry]? {
    raft.appliedEntries(after: index, through: end, bytesMax: bytesMax)
  }

  /// Chooses the end of the segment that begins after `index`.
  package func segmentEnd(after index: LogIndex) -> StreamPosition {
    if let limit = retention.backup?.segmentLimit(after: index) { return limit }
    let end = position
    retention.backup?.addCheckpoint(end)
    return end
  }

  /// The end of the shortest segment after `index` that `fence` permits; otherwise the current position.
  package func segmentEnd(
    after index: LogIndex,
    within fence: UploadFence,
    term: Term
  ) -> StreamPosition {
    var end = segmentEnd(after: index)
    while fence.verdict(on: end, term: term) == .tooEarly, end.index < applied.index {
      end = segmentEnd(after: end.index)
    }
    return end
  }

  /// Whether this cluster cannot have had that revision and time at `index`, which it has applied. That is all that the name of
  /// an unreadable object reveals. A directory that was rolled back has written its entries later than the original.
  package func contradicts(index: LogIndex, revision other: Revision, time: Timestamp) -> Bool {
    guard other <= revision, time <= tables.clock else { return true }
    let entriesMax: UInt64 = 4096
    let start: LogIndex = max(raft.firstIndex - 1, index - min(index.rawValue, entriesMax))
    guard start < index,
      let entries = raft.appliedEntries(after: start, through: index, bytesMax: .max)
    else { return false }
    return entries.contains { entry in
      guard case .normal(let bytes) = entry.payload else { return false }
      return bytes.withUnsafeBytes { InternalRequest($0, epoch: 0).time > time }
    }
  }

  /// Whether a state and the entries before it cannot be part of this cluster's history. The member must have applied
  /// everything that was committed when they were recorded. Entries that have left its memory are assumed to match.
  package func contradicts(_ other: StreamPosition, entries: [Entry]) -> Bool {
    let own = position
    guard other.index <= own.index, other.revision <= own.revision, other.time <= own.time else {
      return true
    }
    guard let term = raft.term(at: other.index) else {
      return other.term > raft.term(at: raft.firstIndex - 1) ?? own.term
    }
    let hash = retention.backup?.position(at: other.index)?.hash ?? stateHash(at: other.index)
    guard term == other.term, hash ?? other.hash == other.hash else { return true }
    // Copies of one data directory elect leaders in the same terms, but their entries have other epochs and stamps.
    return entries.contains { entry in
      let held = raft.appliedEntries(after: entry.index - 1, through: entry.index, bytesMax: .max)
      guard let own = held?.first else { return false }
      return own.term != entry.term || own.payload.stored != entry.payload.stored
    }
  }
}
