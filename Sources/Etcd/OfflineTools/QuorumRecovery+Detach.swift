import MartletBase
package import MartletEtcdFiles
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletReplica
import MartletStorage

extension QuorumRecovery {
  /// Makes the data directory of a new cluster from the member's store and its whole log, and leaves the member as it is.
  /// Unlike a recovered cluster, the new one has its own ID, so it may run beside the original. Throws like `SnapshotRestore`.
  package func detach(
    to target: MemberPlan,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    try target.check()
    var target: MemberPlan = target
    let original: ClusterID = member.metadata.members.clusterID
    // The original may have been founded or restored with the same flags, usually the defaults.
    if try target.founders().table.clusterID == original {
      target.initialClusterToken += "-\(original)"
    }
    let new = try NewDirectory(target)
    let file: LMDBStorage = try new.makeStore()
    defer { file.close() }
    try base.copyRecords(to: file, report)
    try file.replay(member.restored, after: member.metadata, report)
    let founding = try NewCluster(
      from: file,
      path: directory.databaseFile,
      target,
      keepsMembers: false
    )
    try file.commit(RevisionBatch(metadata: founding.metadata))
    file.close()
    try new.identify(as: founding.identity)
    try new.writeLog(founding.mark)
    try new.finish()
    return founding.summary
  }
}

extension LMDBStorage {
  /// Applies the rest of a member's log to a copy of its store.
  func replay(
    _ log: RestoredState,
    after metadata: StoredMetadata,
    _ report: ProgressReport
  ) throws {
    try LogReplay(metadata, in: self).applyAndFlush(log) { try report(.heartbeat) }
  }
}
