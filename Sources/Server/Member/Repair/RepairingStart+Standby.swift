import Logging
import MartletBase
import MartletFiles
import MartletLog
package import MartletMemberFiles

// A standby has no peers: it is repaired from its backup.
extension RepairingStart {
  /// Sets the store and the log aside, so that the standby loads a base snapshot again. Throws if a wrong `--wal-dir`
  /// could explain the damage.
  package func setAsideStandby(_ directory: DataDirectory, after diagnosis: Diagnosis) throws {
    let damage = diagnosis.damage
    if diagnosis.members == nil {
      try checkLogLocation(storedMembers(of: directory), damage.description)
    }
    try checkLogOwner(directory)
    let damaged = DamagedFiles(directory)
    // Without a store, this resumes an interrupted attempt.
    if Files.exists(directory.databaseFile) { damaged.remove() }
    damaged.releaseReserves()
    try damaged.setAside()
    count(damage)
    logger.error(
      "this standby's data is damaged; loading it from the backup again",
      metadata: [
        "cause": "\(damage.cause.rawValue)", "damage": "\(damage)",
        "damaged-files": "\(damaged.paths.joined(separator: ","))",
      ]
    )
  }

  /// Deletes the log of a standby that is being promoted. Its store must hold all entries.
  package func discardStandbyLog(in directory: DataDirectory) throws {
    try checkLogLocation(storedMembers(of: directory), "the promotion is incomplete")
    try checkLogOwner(directory)
    try DamagedFiles(directory).discardCurrent(keepsStore: true)
  }

  private func checkLogOwner(_ directory: DataDirectory) throws(LogError) {
    let files = PosixFileSystem(isDurable: true)
    guard let found = SegmentedLog.remains(directory: directory.logPath, files: files).metadata,
      let own = directory.identity, found.memberID != own.memberID
    else { return }
    throw .foreign(
      found: found,
      wanted: LogMetadata(clusterID: own.clusterID, memberID: own.memberID)
    )
  }
}

extension Diagnosis {
  /// Classifies an error from opening a member's files; nil if it is no evidence of damage.
  package init?(opening error: any Error) {
    guard let damage = Damage(error) else { return nil }
    self.init(damage: damage)
  }
}
