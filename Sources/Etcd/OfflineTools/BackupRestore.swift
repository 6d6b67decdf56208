package import MartletBackupFormat
package import MartletBase
package import MartletEtcdFiles
import MartletFiles
import MartletInternalProto
import MartletMVCC
import MartletMemberFiles
import MartletMembership
import MartletObjectStore
import MartletProto
package import MartletReplica
import MartletStorage

/// Restores one point of a continuous backup to a data directory or a snapshot file. Its methods throw `RestoreFailure`,
/// `AmbiguousHistory`, and the errors of `SnapshotRestore`. After an error, no file is left behind.
package struct BackupRestore {
  /// How the restore changes the revision.
  package enum Bump: Sendable, Equatable {
    case none
    /// See `RevisionRaise`.
    case automatic
    /// The revision is raised by this amount, and the history is marked compacted.
    case by(UInt64)
  }

  package struct Outcome: Sendable {
    package var point: ReplayedPoint
    /// The highest revision that clients may have seen, as far as the backup shows.
    package var highestRevision: Revision
    /// Why revocations and rotations after the restored point may be missing; nil if there can be none.
    package var credentialsWarning: String?
  }

  private let source: BackupSource
  private let limit: ReplayLimit?
  private let bump: Bump
  private let report: ProgressReport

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
    keepsMembers: Bool,
    scratchParent: String? = nil
  ) throws -> (outcome: Outcome, summary: RestoreSummary) {
    try checkBump()
    if !source.keys.isEmpty { try plan.requireKey(because: "the backup has a key") }
    try NewDirectory.checkPlace(plan)
    if !keepsMembers { _ = try plan.founders() }
    let new = try NewDirectory(plan)
    let restore = try PointRestore(from: source, until: limit)
    let (replay, point) = try restore.run(from: source, report) {
      try LMDBStorage(
        path: new.directory.databaseFile,
        options: .forReplay(key: new.directory.dataKey)
      )
    }
    var plan = plan
    var outcome = outcome(of: point, in: restore.catalog)
    plan.raisesRevision = bump == .automatic
    plan.bumpsRevisionBy = if case .by(let amount) = bump { amount } else { 0 }
    plan.marksCompacted = plan.bumpsRevisionBy > 0
    let file = try finish(replay)
    defer { file.close() }
    try NewDirectory.checkEncryption(of: file, plan)
    let founding = try NewCluster(
      from: file,
      at: point.position,
      highest: outcome.highestRevision,
      path: point.url,
      plan,
      keepsMembers: keepsMembers
    )
    // Several members must restore the same data, although the backup may grow meanwhile. They are not managed.
    let credentials =
      founding.summary.memberCount == 1
      ? try latestCredentials(after: replay, in: restore.catalog, scratchParent, &outcome) : []
    try file.commit(RevisionBatch(metadata: founding.metadata + credentials))
    try file.sync()
    file.close()
    try new.identify(as: founding.identity)
    try new.writeLog(founding.mark)
    try report(.heartbeat)
    try new.finish()
    return (outcome, founding.summary)
  }

  /// Writes a snapshot in etcd's format. The temporary store is in `scratchParent`, or else beside the file.
  package func toSnapshot(
    _ path: String,
    scratchParent: String?
  ) throws -> (outcome: Outcome, summary: EtcdExport.Summary) {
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
    var outcome = outcome(of: point, in: restore.catalog)
    let credentials = try latestCredentials(
      after: replay,
      in: restore.catalog,
      scratchParent ?? Files.parent(of: path),
      &outcome
    )
    let increase: UInt64 = increase(from: state.current, beyond: outcome.highestRevision)
    try state.bump(by: increase, compacts: increase > 0)
    try file.commit(RevisionBatch(metadata: [(StoredState.key, state.encoded())] + credentials))
    return (outcome, try EtcdExport.run(file, named: point.url, to: path, report))
  }

  /// The table of credentials at the end of the history, so that an earlier point revives no revoked certificate and no
  /// retired authority, and has the latest recovery key. This takes a second replay, and is done only for a managed cluster.
  private func latestCredentials(
    after replay: BackupReplay<LMDBStorage>,
    in catalog: BackupCatalog,
    _ scratchParent: String?,
    _ outcome: inout Outcome
  ) throws -> MetadataChanges {
    guard replay.tables.credentials.authorities != nil,
      let end = catalog.span?.last.index, replay.position.index < end
    else { return [] }
    let location = BackupLocation(source.location.target, catalog.history)
    let history = BackupSource(location, in: source.store, keys: source.keys, memory: source.memory)
    let scratch = try ScratchDirectory(in: scratchParent, isEncrypted: !source.keys.isEmpty)
    func credentials(until limit: ReplayLimit?) throws -> MetadataChanges {
      let latest = try scratch.replay(
        PointRestore(from: history, until: limit),
        from: history,
        report
      )
      return [(Martletpb.CredentialTable.metadataKey, latest.0.tables.credentials.encoded())]
    }
    do {
      return try credentials(until: nil)
    } catch let failure as RestoreFailure {
      let last = failure.latest.flatMap { $0.index > replay.position.index ? $0 : nil }
      outcome.credentialsWarning =
        "the end of the backup cannot be read, so certificates that were revoked after revision "
        + "\(last?.revision ?? replay.position.revision) are valid again if you keep the authorities"
      return try last.map { try credentials(until: .index($0.index)) } ?? []
    }
  }

  private func checkBump() throws(MigrationError) {
    if case .by(let amount) = bump { try MemberPlan.check(bump: amount) }
  }

  private func finish(_ replay: BackupReplay<LMDBStorage>) throws -> LMDBStorage {
    try replay.finish { try report(.heartbeat) }
  }

  private func outcome(of point: ReplayedPoint, in catalog: BackupCatalog) -> Outcome {
    let own = catalog.span?.last.revision ?? point.position.revision
    let highest = max(own, point.position.revision, highestRevisionOfBases ?? own)
    return Outcome(point: point, highestRevision: highest)
  }

  /// Covers all histories of the target, because clusters that were restored before have used revisions too. Nil if the
  /// reader may list only its own history.
  private var highestRevisionOfBases: Revision? {
    try? source.store.folders().compactMap { HistoryID(name: $0) }
      .flatMap { try source.store.backupObjects(in: BackupObject.baseFolder($0)) }
      .map(\.end.revision).max()
  }

  /// For a snapshot file, which etcd may restore as it is.
  private func increase(from current: Int64, beyond highest: Revision) -> UInt64 {
    switch bump {
    case .none: 0
    case .by(let amount): amount
    case .automatic:
      UInt64(highest.rawValue - current) + RevisionRaise.increase(from: highest, at: .now)
    }
  }
}
