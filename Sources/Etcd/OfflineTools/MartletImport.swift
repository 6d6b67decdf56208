import MartletEtcdFiles
import MartletMemberFiles
import MartletReplica
import MartletStorage

/// Restores a store's file: one that was copied from a data directory, or a snapshot that consists of one and its SHA-256.
enum MartletImport {
  static func run(
    _ source: SnapshotSource,
    to new: NewDirectory,
    _ plan: MemberPlan,
    keepsMembers: Bool,
    _ report: @escaping ProgressReport
  ) throws -> RestoreSummary {
    try source.verify(skips: plan.skipsHashCheck, report)
    let original = try source.openStore(
      keyring: plan.keyring,
      scratchIn: new.directory.databasePath,
      report
    )
    defer { original.close() }
    try NewDirectory.checkEncryption(of: original, plan)
    let founding = try NewCluster(
      from: original,
      path: source.path,
      plan,
      keepsMembers: keepsMembers
    )
    try new.identify(as: founding.identity)
    let base = try new.makeStore()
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
