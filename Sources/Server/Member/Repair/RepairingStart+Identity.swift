import Logging
import MartletBase
import MartletConfiguration
import MartletFiles
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletRepair

// The repair of `member/IDENTITY`. Other files have the same IDs, so the member keeps its data.
extension RepairingStart {
  /// Opens and locks the data directory, after rewriting its identity if that is damaged.
  func openDirectory(_ tls: TLSCheck?) throws -> DataDirectory {
    let takeOver = TakeOver(configuration: configuration, logger: logger)
    do {
      return try takeOver.openDirectory { try tls?.requirePeers() }
    } catch let error as DataDirectoryError {
      let file = configuration.dataDirectoryPath + "/member/IDENTITY"
      switch error {
      case .identityDamaged(file), .identityMissing: try rewriteIdentity(file, after: error)
      default: throw error
      }
      return try takeOver.openDirectory { try tls?.requirePeers() }
    }
  }

  private func rewriteIdentity(_ file: String, after error: DataDirectoryError) throws {
    let member = configuration.dataDirectoryPath + "/member"
    let lock = try OpenFile(locking: member + "/LOCK")
    defer { lock.close() }
    let source = configuration.source
    let logPath = source.logDirectory.isEmpty ? member + "/log" : source.logDirectory
    let log = SegmentedLog.remains(directory: logPath, files: PosixFileSystem(isDurable: true))
    var known = KnownMembers(files.members.read())
    // Without the file and without a member list, --data-dir may be wrong, or its file system not mounted.
    if known == nil, Files.exists(file), let owner = log.metadata,
      let table = source.foundingTable, table.clusterID == owner.clusterID,
      table.member(named: source.name)?.id == owner.memberID
    {
      known = KnownMembers(memberID: owner.memberID, table: table, logLocation: "")
    }
    guard let known else { throw error }
    try checkHasPeers(known, "\(error)")
    // The format and the mark of encryption are raised again when the member's files are opened.
    let identity = DirectoryIdentity(memberID: known.memberID, clusterID: known.table.clusterID)
    try AtomicFile.replace(file, with: Array(identity.text.utf8))
    count(Damage(.identity, "\(error)"))
    logger.error(
      "rewrote the damaged identity of the data directory",
      metadata: ["cause": "\(Damage.Cause.identity.rawValue)", "damage": "\(error)"]
    )
  }
}
