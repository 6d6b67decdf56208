import Logging
import MartletBase
import MartletConfiguration
import MartletLog
import MartletMemberFiles
import MartletRaft
import MartletReplica
import MartletStorage

// Opens the log, and explains a log that does not match the store.
extension OpenedMember {
  /// Creates a log only for a new store. An empty log in the place of a lost one would later look like a member that
  /// has never voted.
  static func openLog(
    of owner: LogMetadata,
    in directory: DataDirectory,
    beside store: LMDBStorage,
    _ origin: MemberOrigin,
    _ source: ServerConfiguration,
    _ replica: ReplicaConfiguration,
    _ logger: Logger
  ) throws -> (log: SegmentedLog<PosixFileSystem>, recovered: RecoveredLog) {
    if try !directory.hasLog {
      if try store.metadata(StoredMetadata.appliedKey) != nil { throw Recovery.Failure.noLog }
      if origin.metadata == nil { throw Recovery.Failure.noData }
    }
    let applied = try store.metadata(StoredMetadata.appliedKey).map { try LogMark(decoding: $0) }
    let table = try store.metadata(SettingTable.metadataKey).flatMap(SettingTable.init(decoding:))
    let effective = EffectiveSettings(source, table ?? SettingTable()).configuration
    let held = effective.backupURL.isEmpty ? 0 : effective.effectiveBackupBufferBytes
    let opened = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(isDurable: !source.unsafeNoFsync),
      metadata: owner,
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

  /// Describes the failure with the paths of the files. The result is `Damage` if a repair could resolve it.
  static func explained(_ failure: Recovery.Failure, _ directory: DataDirectory) -> any Error {
    let (store, log) = (directory.databasePath, directory.logPath)
    let cause: Damage.Cause = failure.discreditsLog ? .lostEntries : .store
    switch failure {
    case .noData:
      return Damage.mismatch(
        cause,
        "the first start of this member was interrupted before it had any data, or its store in "
          + "\(store) and its log in \(log) are both missing. Check --data-dir and --wal-dir; to "
          + "start from scratch, use an empty data directory"
      )
    case .noStore:
      return Damage.mismatch(
        cause,
        "the store's file in \(store) is missing, although the log in \(log) was used with one"
      )
    case .noLog:
      return Damage.mismatch(
        cause,
        "the log in \(log) is missing or has lost its beginning, although the store was used with "
          + "one; check --wal-dir"
      )
    case .logBehindStore, .gap, .conflict:
      return Damage.mismatch(
        cause,
        "the log in \(log) does not match the store in \(store): \(failure). After a restore, give "
          + "the member the same --wal-dir as the restore, or none if the restore had none. "
          + "Otherwise, one of the two was truncated or replaced"
      )
    case .entry: return Damage(.log, "\(failure)")
    case .removed: return StartError.removed
    }
  }
}

extension DataDirectory {
  /// Whether the log's directory has a segment.
  var hasLog: Bool {
    get throws(LogError) {
      try SegmentedLog.exists(directory: logPath, files: PosixFileSystem(isDurable: true))
    }
  }
}
