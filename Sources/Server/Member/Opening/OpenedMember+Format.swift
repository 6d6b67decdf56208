import Logging
import MartletConfiguration
import MartletEtcdFiles
import MartletFiles
import MartletMemberFiles
import MartletMembership
import MartletRepair
import MartletReplica
import MartletStartRules
import MartletStorage

// The format with which a data directory starts. `MemberFiles/FORMAT.md` has the rules.
extension OpenedMember {
  /// Returns the directory's format, or the one that a new directory gets. The data key must be prepared.
  static func settleFormat(
    of directory: DataDirectory,
    _ plan: StartPlan,
    _ source: ServerConfiguration,
    _ logger: Logger
  ) throws -> FeatureLevel {
    guard let identity = directory.identity else {
      // No other member can hold the level of the only founder back.
      return plan.firstMetadata?.members.members.count == 1 ? source.offeredLevel : .initial
    }
    let format = FeatureLevel(UInt64(identity.format))
    let hasRun: Bool = StateFile.members.exists(in: directory.path) || plan.repair != nil
    guard format > source.offeredLevel, !hasRun, !identity.isStandby,
      Files.exists(directory.databaseFile)
    else { return format }
    return try lower(format, of: directory, source, logger)
  }

  /// Applies `--max-feature-level` to the result of a restore or a take-over, which do not know that flag. After an
  /// interruption, the next start repeats this.
  private static func lower(
    _ format: FeatureLevel,
    of directory: DataDirectory,
    _ source: ServerConfiguration,
    _ logger: Logger
  ) throws -> FeatureLevel {
    var options = LMDBStorage.Options()
    options.encoding.key = directory.dataKey
    let base = try LMDBStorage(path: directory.databaseFile, options: options)
    defer { base.close() }
    let level: FeatureLevel = try max(source.offeredLevel, base.storedLevel())
    guard level < format else { return format }
    logger.notice(
      "rewriting the store for --max-feature-level",
      metadata: ["feature-level": "\(level)"]
    )
    SnapshotFiles.removeLeftovers(in: directory.databasePath)
    let path: String = SnapshotFiles.newIncomingPath(in: directory.databasePath)
    defer { SnapshotFiles.remove(path) }
    options.encoding = StoreEncoding(at: level)
    options.encoding.key = directory.dataKey
    options.encoding.compresses = source.compressesStore
    let copy = try LMDBStorage(path: path, options: options)
    try base.copyRecords(to: copy) { _ in }
    copy.close()
    try base.install(from: path)
    try directory.lowerFormat(to: Int(level.number))
    return level
  }
}
