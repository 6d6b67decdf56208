package import MartletBase
package import MartletEtcdFiles

/// The result of a restore.
package struct RestoreSummary: Sendable {
  package var revision: Int64
  /// The compacted revision; -1 when there was no compaction.
  package var compacted: Int64
  /// The number of stored revisions; nil when they were not counted.
  package var revisionCount: Int?
  package var leaseCount: Int
  package var userCount: Int
  package var roleCount: Int
  package var isAuthEnabled: Bool
  package var clusterID: ClusterID
  package var memberID: MemberID
  package var memberCount: Int
  /// The number of alarms in the snapshot. They are not restored, because they concern members of the
  /// old cluster.
  package var alarmCount: Int
}

/// Makes a data directory for one member of a new cluster from a snapshot.
///
/// All stored revisions are restored unchanged, with the compacted revision, leases, users with
/// their hashed passwords, roles, and whether authentication is enabled. Alarms and downgrades are not restored, and
/// members only on request.
package enum SnapshotRestore {
  /// With `keepsMembers` the members are those of the snapshot, and the name in the plan tells which of them this is.
  ///
  /// Throws `MigrationError`, `FileError`, `StorageError`, `LogError`, `DataDirectoryError` or `BoltError`. After an
  /// error no directory is left behind.
  package static func run(
    _ source: SnapshotSource,
    _ plan: MemberPlan,
    keepsMembers: Bool = false,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    try plan.check()
    try NewDirectory.checkPlace(plan)
    if !keepsMembers { _ = try plan.founders() }
    let new = try NewDirectory(plan)
    return switch source.kind {
    case .etcd: try EtcdImport.run(source, to: new, plan, keepsMembers: keepsMembers, report)
    case .martlet: try MartletImport.run(source, to: new, plan, keepsMembers: keepsMembers, report)
    }
  }
}
