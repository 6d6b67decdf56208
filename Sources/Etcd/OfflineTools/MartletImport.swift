import MartletEtcdFiles
import MartletMemberFiles
import MartletReplica
import MartletStorage

/// Restores a snapshot that an earlier version of Martlet wrote, which is a store's file with a SHA-256 behind it, or a
/// store's file that was copied from a data directory.
enum MartletImport {
  static func run(
    _ source: SnapshotSource,
    to new: NewDirectory,
    _ plan: MemberPlan,
    keepsMembers: Bool,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    try source.verify(skips: plan.skipsHashCheck, report)
    let original = try source.openStore(keyring: plan.keyring)
    defer { original.close() }
    let founding = try NewCluster(
      from: original,
      path: source.path,
      plan,
      keepsMembers: keepsMembers
    )
    let level: FeatureLevel = try max(
      original.storedLevel(),
      NewDirectory.restoreLevel(memberCount: founding.summary.memberCount)
    )
    try new.identify(as: founding.identity, at: level)
    let base = try new.makeStore(at: level)
    defer { base.close() }
    try original.copyRecords(to: base, report)
    try base.commit(RevisionBatch(metadata: founding.metadata))
    base.close()
    try new.writeLog(founding.mark)
    try new.finish()
    return founding.summary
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
