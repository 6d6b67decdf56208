import MartletAuth
import MartletBase
import MartletEtcdFiles
import MartletFiles
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletReplica
import MartletStorage

/// Restores a snapshot that an earlier version of Martlet wrote, which is a store's file with a SHA-256 behind it.
enum MartletImport {
  static func run(
    _ source: SnapshotSource,
    _ plan: MemberPlan,
    keepsMembers: Bool,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    let (table, own) = try keepsMembers ? members(of: source, plan) : plan.founders()
    let new = try NewDirectory(plan, DirectoryIdentity(memberID: own, clusterID: table.clusterID))
    let path = new.directory.databaseFile
    let file = try OpenFile(creating: path)
    try source.verify(skips: plan.skipsHashCheck, phase: "restoring", report) {
      try file.write($0)
    }
    try file.sync()
    do throws(StorageError) {
      try LMDBStorage.check(copyAt: path)
    } catch {
      throw MigrationError(error, of: source)
    }
    let base = try LMDBStorage(path: path)
    defer { base.close() }
    let found = try StoreSummary(reading: base, path: source.path)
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
    for key in [AlarmTable.metadataKey, DowngradeJob.metadataKey, StoredMetadata.installKey] {
      metadata.append((key, nil))
    }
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

  /// The members that the snapshot names, and which of them the plan is for.
  private static func members(
    of source: SnapshotSource,
    _ plan: MemberPlan
  ) throws -> (MemberTable, MemberID) {
    let base = try source.openStore()
    defer { base.close() }
    let found = try StoreSummary(reading: base, path: source.path)
    return try plan.kept(found.metadata?.members.members ?? [])
  }
}

extension MigrationError {
  /// Describes an error in a snapshot file, with the path that the user gave.
  init(_ error: StorageError, of source: SnapshotSource) {
    switch error {
    case .corrupt(_, let reason): self = .file(path: source.path, reason: "damaged: \(reason)")
    case .notAStore(_, let reason), .io(_, _, let reason):
      self = .file(path: source.path, reason: reason)
    default: self = .file(path: source.path, reason: error.description)
    }
  }
}
