import MartletAuth
import MartletBase
import MartletBoltFile
import MartletEtcdFiles
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletReplica
import MartletStorage

/// Restores a snapshot of etcd 3.4 to 3.7, or one of Martlet in that format.
enum EtcdImport {
  static func run(
    _ source: SnapshotSource,
    to new: NewDirectory,
    _ plan: MemberPlan,
    keepsMembers: Bool,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    try source.verify(skips: plan.skipsHashCheck, report)
    return try MigrationError.readingBolt(at: source.path) {
      let file = try source.openBolt()
      let content = try EtcdContent(reading: file, path: source.path)
      let (founders, own) =
        try keepsMembers
        ? plan.kept(content.members) : plan.founders(credentials: content.credentials)
      let table: MemberTable = try founders.tied(toSnapshotAt: content.consistentIndex, plan)
      let base = try new.makeStore()
      defer { base.close() }
      var loading = EtcdLoading(content, in: file, path: source.path)
      loading.bumpsRevisionBy = plan.bumpsRevisionBy
      loading.marksCompacted = plan.marksCompacted
      let loaded = try loading.run(into: base, members: table, report)
      try NewDirectory.checkEncryption(of: base, plan)
      var changes: MetadataChanges =
        keepsMembers ? [] : try NewCluster.releasingFlagSettings(in: base)
      if plan.raisesRevision {
        changes += RevisionRaise.request(beyond: Revision(loaded.state.current))
      }
      if !changes.isEmpty { try base.commit(RevisionBatch(metadata: changes)) }
      let identity = DirectoryIdentity(memberID: own, clusterID: table.clusterID)
      try new.identify(as: identity)
      base.close()
      try new.writeLog(loaded.mark)
      try new.finish()
      return RestoreSummary(
        revision: loaded.state.current,
        compacted: loaded.state.compacted,
        revisionCount: loaded.revisionCount,
        leaseCount: content.leases.count,
        userCount: loaded.auth.users.count,
        roleCount: loaded.auth.roles.count,
        isAuthEnabled: loaded.auth.isEnabled,
        clusterID: table.clusterID,
        memberID: own,
        memberCount: table.members.count,
        alarmCount: content.alarmCount
      )
    }
  }
}
