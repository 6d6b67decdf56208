import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
package import MartletRaft
import MartletStorage

// Replaces all state of this member by a snapshot from the leader.
extension ReplicaMachine {
  /// Takes a snapshot whose file was received and read; `message` is the leader's message about it.
  /// Returns false when Raft has no use for it, and the caller must remove the file. Otherwise the next
  /// turn installs it.
  package func receive(
    _ snapshot: ReceivedSnapshot,
    by message: consuming RaftMessage
  ) throws(RaftError) -> Bool {
    guard message.kind == .snapshot,
      message.snapshot == snapshot.mark
    else { throw .malformed }
    try raft.step(message)
    guard raft.snapshotToInstall == snapshot.mark else { return false }
    committed.add(snapshot)
    return true
  }

  /// Installs a snapshot and returns whether that succeeded. The store is replaced before the log. If
  /// the process ends in between, the next start finds the store ahead of the log, and in the store the
  /// mark that explains why (`StoredMetadata.installKey`).
  func install(_ metadata: LogMark, into output: inout ReplicaOutput) -> Bool {
    let snapshot = committed.takeSnapshot(at: metadata)
    if let events = store.takeEvents() { output.events.append(events) }
    do throws(StorageError) {
      try store.install(snapshot.content, from: snapshot.path) {
        tables.install(snapshot.tables)
        publisher.access = AccessChecker(tables.auth)
        publisher.publish(tables)
      }
    } catch {
      fail(.install(error), into: &output)
      return false
    }
    // The snapshot covers all entries that waited to be applied.
    committed = ApplyQueue(after: snapshot.mark)
    flushes.noteInstalled(tables, at: applied.index)
    hasNewCompaction = true
    raft.snapshotInstalled(at: applied.index)
    retention.reset(to: applied)
    hashes.removeAll()
    noteDataReplaced()
    noteHash(of: applied.index)
    // The snapshot's entries were applied elsewhere, so the outcome of pending proposals is unknown
    // here.
    output.proposalsUnknown += forwarder.takeAllProposed()
    output.installed = applied
    output.release = applied
    return true
  }
}
