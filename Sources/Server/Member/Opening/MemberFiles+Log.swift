import Logging
import MartletBase
import MartletConfiguration
import MartletLog
import MartletMemberFiles
import MartletRaft
import MartletReplica
import MartletStartRules
import MartletStorage

extension MemberFiles {
  /// Creates a log only for a new store. An empty log in the place of a lost one would later look like a member that
  /// has never voted.
  static func openLog(
    in directory: DataDirectory,
    beside store: LMDBStorage,
    _ plan: StartPlan,
    _ source: ServerConfiguration,
    _ replica: ReplicaConfiguration,
    _ logger: Logger
  ) throws -> (log: SegmentedLog<PosixFileSystem>, recovered: RecoveredLog) {
    if try !SegmentedLog.exists(directory: directory.logPath, files: PosixFileSystem()) {
      if try store.metadata(StoredMetadata.appliedKey) != nil { throw Recovery.Failure.noLog }
      if plan.firstMetadata == nil { throw Recovery.Failure.noData }
    }
    let applied = try store.metadata(StoredMetadata.appliedKey).map { try LogMark(decoding: $0) }
    let table = try store.metadata(SettingTable.metadataKey).flatMap(SettingTable.init(decoding:))
    let effective = EffectiveSettings(source, table ?? SettingTable()).configuration
    let held = effective.backupURL.isEmpty ? 0 : effective.effectiveBackupBufferBytes
    let opened = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(isDurable: !source.unsafeNoFsync),
      metadata: plan.owner,
      key: directory.dataKey,
      limit: RecoveryLimit(
        before: applied?.index ?? .zero,
        bytesMax: replica.recoveredBytesMax(backupBufferBytes: held)
      )
    )
    if let tail = opened.recovered.droppedTail {
      logger.warning("the log ended with an incomplete write", metadata: ["detail": "\(tail)"])
    }
    return opened
  }
}
