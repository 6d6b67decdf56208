package import MartletBase
package import MartletInternalProto
package import MartletProto
import MartletRaft

// Both ends of a `LogBackfill`.
extension ReplicaMachine {
  /// The size of one response.
  private static let backfillBytesMax = 1 << 20

  /// Begins to collect the entries after `needed`, and if possible those after `wanted`. Nil if this member already has the needed
  /// entries, or cannot request them.
  package func beginBackfill(wanted: LogIndex, needed: LogIndex) -> LogBackfill? {
    let end = raft.firstIndex - 1
    guard needed < end, let hold = retention.backup else {
      return nil
    }
    return LogBackfill(
      wanted: wanted,
      needed: needed,
      end: end,
      peers: (confState.voters + confState.learners).filter { $0 != configuration.memberID },
      bytesMax: hold.bytesMax - hold.heldBytes
    )
  }

  /// Holds the collected entries for the backup, in memory only. Returns false if they do not lead up to this member's log.
  package func finishBackfill(_ backfill: LogBackfill) -> Bool {
    guard raft.prependApplied(backfill.entries, previousTerm: backfill.previousTerm) else {
      return false
    }
    extendBackupHold()
    return true
  }

  /// The first of the requested entries that are in memory. A member whose data is in doubt offers none.
  package func respond(
    to request: Martletpb.AppliedEntriesRequest
  ) -> Martletpb.AppliedEntriesResponse {
    var response = Martletpb.AppliedEntriesResponse()
    response.appliedIndex = applied.index.rawValue
    let start = max(LogIndex(request.after), raft.firstIndex - 1)
    let end = min(LogIndex(request.through), applied.index)
    guard isFitForBackup,
      let entries = raft.appliedEntries(
        after: start,
        through: end,
        bytesMax: Self.backfillBytesMax
      ),
      let previousTerm = raft.term(at: start)
    else { return response }
    response.previousTerm = previousTerm.rawValue
    response.entries = entries.map { entry in
      let (kind, data) = entry.payload.stored
      return Raftpb.Entry(
        term: entry.term.rawValue,
        index: entry.index.rawValue,
        type: Raftpb.EntryType(rawValue: Int32(kind)),
        data: data.array
      )
    }
    return response
  }
}
