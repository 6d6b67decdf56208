import Logging
import MartletBackupFormat
import MartletBase
import MartletConfiguration
import MartletFollower
import MartletLog
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletReplica
import MartletStorage

extension Promotion {
  /// Converts the files of the stopped standby. Each step can be repeated after a crash, and the last one ends the
  /// promotion.
  func complete(
    in directory: DataDirectory,
    _ configuration: ResolvedConfiguration,
    logger: Logger
  ) throws {
    guard let identity = directory.identity, identity.isStandby else { return }
    var options = LMDBStorage.Options()
    options.encoding.key = try directory.readDataKey(with: configuration.keyring)
    options.encoding.compresses = configuration.source.compressesStore
    let members = try MemberTable(alone: identity.memberID, clusterID, configuration)
    let mark = try convertStore(at: directory.databaseFile, options, to: members)
    try RepairingStart(configuration: configuration, logger: logger)
      .discardStandbyLog(in: directory)
    let (log, _) = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(isDurable: true),
      metadata: LogMetadata(clusterID: clusterID, memberID: identity.memberID),
      key: options.encoding.key
    )
    try begin(log, after: mark)
    try directory.endStandby(clusterID: clusterID)
    logger.notice(
      "promoted the standby to a cluster of one member",
      metadata: ["cluster": "\(clusterID)", "member": "\(identity.memberID)"]
    )
  }

  private func convertStore(
    at path: String,
    _ options: LMDBStorage.Options,
    to members: MemberTable
  ) throws -> LogMark {
    try LMDBStorage.check(copyAt: path)
    let base = try LMDBStorage(path: path, options: options)
    defer { base.close() }
    return try convert(base, at: path, to: members)
  }
}
