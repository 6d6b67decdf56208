import MartletBase
import MartletLease
import MartletMVCC
import MartletProto
package import MartletRaft
import MartletStorage

// Replaces all state of this member by a snapshot from the leader.
extension ReplicaMachine {
  /// Takes a snapshot whose file was received and read; `message` is the leader's message about it.
  /// Returns false when it will not be installed, and the caller must remove the file. Otherwise the next
  /// turn installs it.
  package func receive(
    _ snapshot: ReceivedSnapshot,
    by message: consuming RaftMessage
  ) throws(RaftError) -> Bool {
    guard message.kind == .snapshot,
      message.snapshot == snapshot.mark
    else { throw .malformed }
    describe(snapshot, in: &message)
    try step(message)
    guard raft.snapshotToInstall == snapshot.mark else { return false }
    if hasDisputedData(replacedBy: snapshot) {
      // The next turn fails before it sees the snapshot. A repair keeps the files.
      stopForRepair(.minority)
      return false
    }
    committed.add(snapshot)
    return true
  }

  /// Adds the snapshot's term for the last entry that this member has committed, and whether a term has had two leaders.
  private func describe(_ snapshot: ReceivedSnapshot, in message: inout RaftMessage) {
    message.index = min(raft.commit, snapshot.mark.index)
    message.logTerm = snapshot.tables.terms.term(at: message.index) ?? .zero
    message.reject = tables.terms.hasOtherLeader(than: snapshot.tables.terms)
  }

  /// Whether the store is one side of a mismatch that no majority has decided, and may be the only right copy.
  private func hasDisputedData(replacedBy snapshot: ReceivedSnapshot) -> Bool {
    guard raft.repairStatus == nil, let mismatch = snapshot.tables.mismatch ?? tables.mismatch
    else { return false }
    return mismatch.mayDiffer(configuration.memberID, from: raft.leader)
  }

  /// Installs a snapshot and returns whether that succeeded. The store is replaced before the log. If
  /// the process ends in between, the next start finds the store ahead of the log, and recognizes the
  /// interrupted installation by `StoredMetadata.installKey`.
  func install(_ metadata: LogMark, into output: inout ReplicaOutput) -> Bool {
    let snapshot = committed.takeSnapshot(at: metadata)
    if let events = store.takeEvents() { output.events.append(events) }
    do throws(StorageError) {
      try store.install(snapshot.content, from: snapshot.path) {
        tables.install(snapshot.tables)
        publisher.publish(tables)
      }
    } catch {
      fail(.install(error), into: &output)
      return false
    }
    // The snapshot covers all entries that waited to be applied.
    committed = ApplyQueue(after: snapshot.mark)
    flushes.noteInstalled(tables, at: applied.index)
    compactions.noteNew()
    raft.snapshotInstalled(at: applied.index)
    retention.reset(to: applied)
    hashes.removeAll()
    sourceSnapshot.noteInstalled(at: applied.installRecord.index)
    repairs.noteDataReplaced(hasAlarm: isCorrupt)
    noteHash(of: applied.index)
    // The snapshot's entries were applied elsewhere, so the outcome of pending proposals is unknown
    // here.
    output.proposalsUnknown += forwarder.takeAllProposed()
    output.installed = applied
    if applied.index > .zero { output.release = applied }
    return true
  }
}
