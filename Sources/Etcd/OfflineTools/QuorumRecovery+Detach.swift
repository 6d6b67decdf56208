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
    let sourceLevel = FeatureLevel(UInt64(directory.identity?.format ?? 1))
    let file: LMDBStorage = try new.makeStore(at: sourceLevel)
    defer { file.close() }
    try base.copyRecords(to: file, report)
    let level: FeatureLevel = try file.replay(member.restored, after: member.metadata, report)
    let founding = try NewCluster(from: file, path: base.path, target, keepsMembers: false)
    try file.commit(RevisionBatch(metadata: founding.metadata))
    file.close()
    try new.identify(as: founding.identity, at: max(level, sourceLevel))
    try new.writeLog(founding.mark)
    try new.finish()
    return founding.summary
  }
}

extension LMDBStorage {
  /// Applies the rest of a member's log to a copy of its store, and returns the resulting level.
  /// Includes the entries that the member does not know to be committed, because they may have been acknowledged.
  @discardableResult
  func replay(
    _ log: RestoredState,
    after metadata: StoredMetadata,
    _ report: ProgressReport
  ) throws -> FeatureLevel {
    let replay = try LogReplay(metadata, in: self)
    func flush() throws {
      try report(.heartbeat)
      guard let job = replay.seal() else { return }
      try job.run()
      replay.store.finish(job)
    }
    for entry in log.entries where entry.index > log.applied {
      _ = try replay.apply([entry], until: .index(entry.index))
      if replay.needsFlush { try flush() }
    }
    try flush()
    return replay.tables.featureLevel
  }
}
