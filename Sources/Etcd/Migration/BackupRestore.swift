package import MartletBackup
import MartletBase
package import MartletEtcdFiles
import MartletFiles
import MartletMVCC
import MartletMemberFiles
import MartletMembership
package import MartletReplica
import MartletStorage

/// Restores one point of a continuous backup to a data directory or a snapshot file. Its methods throw `RestoreFailure`,
/// `AmbiguousHistory`, and the errors of `SnapshotRestore`. After an error, no file is left behind.
package struct BackupRestore {
  /// What happens to the revision.
  package enum Bump: Sendable {
    case none
    /// It is raised above every revision that the old cluster can have reached, and the history is marked compacted.
    case automatic
    /// The same with this amount.
    case by(UInt64)
  }

  private let source: BackupSource
  private let limit: ReplayLimit?
  private let bump: Bump
  private let report: ProgressReport

  private static let bumpStep = StoredMetadata.newClusterRevisionIncrease

  package init(
    from source: BackupSource,
    until limit: ReplayLimit?,
    bump: Bump,
    _ report: @escaping ProgressReport
  ) {
    self.source = source
    self.limit = limit
    self.bump = bump
    self.report = report
  }

  /// Makes the data directory of one member of a new cluster. The plan's own bump is ignored.
  package func toDirectory(
    _ plan: MemberPlan,
    keepsMembers: Bool
  ) throws -> (point: ReplayedPoint, summary: RestoreSummary) {
    try checkBump()
    try NewDirectory.checkPlace(plan)
    if !keepsMembers { _ = try plan.founders() }
    let restore = try PointRestore(from: source, until: limit)
    let new = try NewDirectory(plan)
    let (replay, point) = try restore.run(from: source, report) {
      try LMDBStorage(
        path: new.directory.databaseFile,
        options: .forReplay(key: new.directory.dataKey)
      )
    }
    var plan = plan
    plan.bumpsRevisionBy = amount(for: point, of: restore.catalog)
    plan.marksCompacted = plan.bumpsRevisionBy > 0
    let file = try finish(replay)
    defer { file.close() }
    let founding = try NewCluster(from: file, path: point.url, plan, keepsMembers: keepsMembers)
    try file.commit(RevisionBatch(metadata: founding.metadata))
    try file.sync()
    file.close()
    try new.identify(as: founding.identity)
    try new.directory.raiseFormat(to: Int(replay.tables.featureLevel.number))
    try new.writeLog(founding.mark)
    try report(.heartbeat)
    try new.finish()
    return (point, founding.summary)
  }

  /// Writes a snapshot in etcd's format. The temporary store is in `scratchParent`, or else beside the file.
  package func toSnapshot(
    _ path: String,
    scratchParent: String?
  ) throws -> (point: ReplayedPoint, summary: EtcdExport.Summary) {
    try checkBump()
    guard !path.isEmpty else { throw MigrationError.flags("--snapshot requires a file name") }
    guard !Files.isTaken(path) else { throw MigrationError.exists("\(path) exists") }
    let restore = try PointRestore(from: source, until: limit)
    let scratch = try ScratchDirectory(
      in: scratchParent ?? Files.parent(of: path),
      isEncrypted: !source.keys.isEmpty
    )
    let (replay, point) = try scratch.replay(restore, from: source, report)
    defer { withExtendedLifetime((replay, scratch)) {} }
    let file = try finish(replay)
    var state = try StoreSummary(reading: file, path: point.url).state
    let amount = amount(for: point, of: restore.catalog)
    try state.bump(by: amount, compacts: amount > 0)
    try file.commit(RevisionBatch(metadata: [(StoredState.key, state.encoded())]))
    return (point, try EtcdExport.run(file, named: point.url, to: path, report))
  }

  private func checkBump() throws(MigrationError) {
    if case .by(let amount) = bump { try MemberPlan.check(bump: amount) }
  }

  private func finish(_ replay: BackupReplay) throws -> LMDBStorage {
    try replay.finish { try report(.heartbeat) }
  }

  /// The automatic amount leads at least half a step beyond the end of the backup. It is a whole number of steps, so
  /// that members agree on it although the backup grows between their restores.
  private func amount(for point: ReplayedPoint, of catalog: BackupCatalog) -> UInt64 {
    switch bump {
    case .none: return 0
    case .by(let amount): return amount
    case .automatic:
      let highest = catalog.span?.last.revision ?? point.position.revision
      let later = UInt64(clamping: highest.rawValue - point.position.revision.rawValue)
      return ((later + Self.bumpStep / 2) / Self.bumpStep + 1) * Self.bumpStep
    }
  }
}
