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
    received = snapshot
    return true
  }

  /// Installs a snapshot and returns whether that succeeded. The store is replaced before the log. If
  /// the process ends in between, the next start finds the store ahead of the log, and in the store the
  /// mark that explains why (`StoredMetadata.installKey`).
  func install(_ metadata: LogMark, into output: inout ReplicaOutput) -> Bool {
    guard let snapshot = received, snapshot.mark == metadata else {
      preconditionFailure("Raft installs a snapshot that it was not given: \(metadata)")
    }
    received = nil
    if let events = store.takeEvents() { output.events.append(events) }
    do throws(StorageError) {
      try store.install(snapshot.content, from: snapshot.path) {
        tables.install(snapshot.tables)
        access = AccessChecker(tables.auth)
        publishTables()
      }
    } catch {
      fail(.install(error), into: &output)
      return false
    }
    applied = snapshot.mark
    applying = applied.index
    // The snapshot covers all entries that waited to be applied.
    pending.removeAll()
    pendingBytes = 0
    // The store's file holds all of the present state, so nothing waits to be flushed.
    flushedMark = nil
    sealed = (tables, applied.index)
    unsealedLogBytes = 0
    hasNewCompaction = true
    raft.snapshotInstalled(at: applied.index)
    retention.reset(to: applied)
    hashes.removeAll()
    noteHash(of: applied.index)
    // The snapshot's entries were applied elsewhere, so the outcome of pending proposals is unknown
    // here.
    markOutcomesUnknown()
    output.installed = applied
    output.release = applied
    return true
  }
}
