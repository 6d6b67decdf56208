import MartletAuth
import MartletBase
import MartletEtcdFiles
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletReplica
import MartletStorage

/// Restores a snapshot that an earlier version of Martlet wrote, which is a store's file with a SHA-256 behind it, or a
/// store's file that was copied from a data directory.
enum MartletImport {
  static func run(
    _ source: SnapshotSource,
    _ plan: MemberPlan,
    keepsMembers: Bool,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    try source.verify(skips: plan.skipsHashCheck, report)
    let original = try source.openStore(keyring: plan.keyring)
    defer { original.close() }
    let found = try StoreSummary(reading: original, path: source.path)
    let (table, own) =
      try keepsMembers ? plan.kept(found.metadata?.members.members ?? []) : plan.founders()
    guard let stored = found.metadata else {
      throw MigrationError.file(path: source.path, reason: "the snapshot has no applied index")
    }
    var state = found.state
    guard state.advance(by: plan.bumpsRevisionBy, compacts: plan.marksCompacted) else {
      throw MigrationError.flags("--bump-revision: the resulting revision is too large")
    }
    var mark = stored.applied
    // The log begins after index 1 at least, so that a member without this data must get a snapshot
    // first.
    mark.index = max(mark.index, LogIndex(1))
    mark.term = max(mark.term, Term(1))
    mark.confState = table.confState
    var metadata = StoredMetadata(applied: mark, members: table).encoded()
    metadata.append((StoredState.key, state.encoded()))
    for key in [
      AlarmTable.metadataKey, DowngradeJob.metadataKey, HistoryID.metadataKey,
      StoredMetadata.installKey,
    ] {
      metadata.append((key, nil))
    }
    let new = try NewDirectory(plan, DirectoryIdentity(memberID: own, clusterID: table.clusterID))
    let base = try new.makeStore()
    defer { base.close() }
    try original.copyRecords(to: base, report)
    try base.commit(RevisionBatch(metadata: metadata))
    base.close()
    try new.writeLog(mark)
    try new.finish()
    return RestoreSummary(
      revision: state.current,
      compacted: state.compacted,
      revisionCount: nil,
      leaseCount: found.leaseCount,
      userCount: found.auth.users.count,
      roleCount: found.auth.roles.count,
      isAuthEnabled: found.auth.isEnabled,
      clusterID: table.clusterID,
      memberID: own,
      alarmCount: found.alarms.alarms.count
    )
  }
}

extension MigrationError {
  /// Describes an error in a snapshot file, with the path that the user gave.
  init(_ error: StorageError, of source: SnapshotSource) {
    switch error {
    case .corrupt(_, let reason): self = .file(path: source.path, reason: "damaged: \(reason)")
    case .notAStore(_, let reason), .io(_, _, let reason):
      self = .file(path: source.path, reason: reason)
    case .keyRequired:
      self = .file(
        path: source.path,
        reason: "the store is encrypted; specify --encryption-key-file, and put its member's file "
          + "DATA-KEY beside it"
      )
    default: self = .file(path: source.path, reason: error.description)
    }
  }
}
