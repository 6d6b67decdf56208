package import MartletBase
import MartletLog
import MartletMVCC
import MartletMembership
import MartletRaft
import MartletStorage

// A recovery that loses writes must not use their revisions again.
extension RecoveredMember {
  /// Whether the other voters could have committed entries without this member.
  package var mayLackWrites: Bool {
    [restored.hardState.commit, LogIndex(.max)].contains { index in
      let voters: [Member] = members(through: index).voters
      return voters.count { $0.id != memberID } * 2 > voters.count
    }
  }

  /// Whether the committed entries leave no other member.
  package var isAlone: Bool {
    members(through: restored.hardState.commit).members.map(\.id) == [memberID]
  }

  private func members(through index: LogIndex) -> MemberTable {
    Recovery.membership(through: index, from: metadata.members, restored).table
  }

  /// Applies the whole log, raises the revision, and marks the history as compacted. The member must be alone, and its files must then be
  /// opened again. It can be repeated after a crash.
  package consuming func raiseRevision(at time: Timestamp) throws {
    let base: any RevisionStorage = storage.base
    let tables = try ReplicatedTables(reading: base, members: metadata.members, leases: leases)
    try LogReplay(store, tables, at: metadata.applied).applyAndFlush(restored) {}
    guard let applied = try StoredMetadata({ try base.metadata($0) })?.applied,
      applied.index > .zero,
      var state = try base.metadata(StoredState.key).flatMap(StoredState.init(decoding:)),
      state.advance(
        by: RevisionRaise.increase(from: Revision(state.current), at: time),
        compacts: true
      )
    else { return }
    // No entry has this effect, so later members must get a snapshot.
    if restored.snapshotIndex < applied.index {
      try log.append(Recovery.logCut(restored, applied: applied))
      try log.sync()
    }
    try base.commit(RevisionBatch(metadata: [(StoredState.key, state.encoded())]))
  }
}
