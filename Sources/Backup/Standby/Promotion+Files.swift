package import Logging
import MartletBackupFormat
import MartletBase
package import MartletConfiguration
import MartletFollower
import MartletLog
import MartletMember
package import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStorage

extension Promotion {
  /// Converts the files of the stopped standby. Each step can be repeated after a crash, and the last one ends the
  /// promotion.
  package func complete(
    in directory: DataDirectory,
    _ configuration: ResolvedConfiguration,
    logger: Logger
  ) throws {
    guard let identity = directory.identity, identity.isStandby else { return }
    let own = LogMetadata(clusterID: identity.clusterID, memberID: identity.memberID)
    if let found = SegmentedLog.remains(directory: directory.logPath, files: PosixFileSystem())
      .metadata, found.memberID != own.memberID
    {
      throw LogError.foreign(found: found, wanted: own)
    }
    var options = LMDBStorage.Options(memory: configuration.source.memory)
    options.encoding.key = try directory.readDataKey(with: configuration.keyring)
    options.encoding.compresses = configuration.source.compressesStore
    let members = try MemberTable(alone: identity.memberID, clusterID, configuration)
    let mark = try convertStore(at: directory.databaseFile, options, to: members)
    try SetAsideFiles(directory).discardLog()
    let (log, _) = try SegmentedLog.open(
      directory: directory.logPath,
      files: PosixFileSystem(isDurable: true),
      metadata: LogMetadata(clusterID: clusterID, memberID: identity.memberID),
      key: options.encoding.key
    )
    try log.begin(after: mark)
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
