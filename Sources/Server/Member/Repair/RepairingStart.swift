package import Logging
import MartletBase
package import MartletConfiguration
import MartletFiles
import MartletLog
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
import MartletRaft
import MartletReplica
import MartletStorage

/// Opens a member's files, and begins or resumes a repair if they are damaged.
///
/// No file is changed until the damage is known not to be a configuration mistake and the member is known to have peers.
/// Every step after that can be repeated, so a crash only delays the repair.
package struct RepairingStart {
  let configuration: ResolvedConfiguration
  let logger: Logger
  let files: RepairFiles

  package init(configuration: ResolvedConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = logger
    files = RepairFiles(dataDirectory: configuration.dataDirectoryPath)
  }

  /// Locks the data directory and returns what `body` makes of it. If `body` throws an error that is evidence of damage,
  /// it must have closed the store and the log, and is called again for a repair.
  ///
  /// `diagnosis` is the damage that has ended the member's previous run in this process. `makeTLS` is called when the
  /// directory is locked, because it may write a self-signed certificate there.
  package func open<Member>(
    after diagnosis: Diagnosis?,
    makeTLS: () throws -> PeerTLS?,
    _ body: (DataDirectory, MemberOrigin, PeerTLS?) throws -> Member
  ) async throws -> Member {
    let directory = try openDirectory()
    do {
      let tls = try makeTLS()
      let bootstrap = Bootstrap(configuration: configuration, tls: tls, logger: logger)
      let origin = try await bootstrap.origin(for: directory)
      guard directory.identity != nil else { return try body(directory, origin, tls) }
      // `openDirectory` has rewritten a damaged identity.
      var diagnosis = diagnosis?.damage.cause == .identity ? nil : diagnosis
      while true {
        if let diagnosis { try await begin(diagnosis, directory, bootstrap) }
        let resumed = try await resume(directory, bootstrap)
        do {
          return try body(directory, resumed ?? restricted(origin, directory), tls)
        } catch {
          if diagnosis == nil, let damage = Damage(error) {
            diagnosis = Diagnosis(damage: damage)
            continue
          }
          guard resumed != nil, try await freeSpace(after: error, directory, bootstrap) else {
            throw error
          }
          diagnosis = nil
        }
      }
    } catch {
      directory.close()
      throw error
    }
  }

  /// A member that has run with peers must not start again as a founder when its store is missing: it would have forgotten
  /// its votes if the log is missing too.
  private func restricted(_ origin: MemberOrigin, _ directory: DataDirectory) -> MemberOrigin {
    storedMembers(of: directory)?.hasVotingPeer == true ? .data(founding: nil) : origin
  }

  // MARK: Beginning

  /// Records the repair, or throws the reason why there can be none.
  private func begin(
    _ diagnosis: Diagnosis,
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws {
    let damage = diagnosis.damage
    let stored = diagnosis.members ?? storedMembers(of: directory)
    if diagnosis.members == nil { try checkLogIsOwn(damage, stored, directory) }
    let members = try await membersForRepair(of: damage.description, stored, directory, bootstrap)
    let unfinished = RepairRecord(reading: files.record)
    let state = try diagnosis.state ?? stateFromLog(damage, directory)
    let damaged = DamagedFiles(directory)
    // Until a repair has finished, the files that it set aside may hold the only copy of a write.
    if unfinished == nil { damaged.remove() }
    damaged.releaseReserves()
    let record = RepairRecord(
      unfinished != nil && damaged.exist ? .discard : .setAside,
      state.merged(with: unfinished?.state),
      damage: damage.description
    )
    try files.members.write(members.fields)
    try files.record.write(record.fields)
    count(damage)
    logger.error(
      "this member's data is damaged; repairing it from its peers",
      metadata: [
        "cause": "\(damage.cause.rawValue)", "damage": "\(damage)",
        "damaged-files": "\(damaged.paths.joined(separator: ","))",
      ]
    )
  }

  func count(_ damage: Damage) {
    var history = RepairHistory(files.history.read())
    history.add(damage.cause, at: SystemTime.wallNanoseconds / 1_000_000_000)
    do {
      try files.history.write(history.fields)
    } catch {
      logger.warning("failed to record the repair in its history", metadata: ["cause": "\(error)"])
    }
  }

  /// What the log still says about the member's votes and acknowledgements.
  private func stateFromLog(_ damage: Damage, _ directory: DataDirectory) throws -> RepairState {
    if damage.cause == .lostEntries { return .unknown }
    let remains = SegmentedLog.remains(
      directory: directory.logPath,
      files: PosixFileSystem(isDurable: true),
      key: try? directory.readDataKey(with: configuration.keyring)
    )
    if let found = remains.metadata, let own = directory.identity {
      let wanted = LogMetadata(clusterID: own.clusterID, memberID: own.memberID)
      guard found == wanted else { throw LogError.foreign(found: found, wanted: wanted) }
    }
    // A log without a term may have been created by a start that failed.
    return remains.term == .zero ? .unknown : RepairState(remains)
  }

  // MARK: Resuming

  /// Clears the way for the new files of a recorded repair. Returns nil if there is none.
  private func resume(
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws -> MemberOrigin? {
    guard var record = RepairRecord(reading: files.record) else { return nil }
    let stored = storedMembers(of: directory)
    try checkLogLocation(stored, "this member awaits repair")
    let members = try await membersForRepair(of: record.damage, stored, directory, bootstrap)
    if record.step != .receive {
      let damaged = DamagedFiles(directory)
      try record.step == .setAside ? damaged.setAside() : damaged.discardCurrent()
      record.step = .receive
      try files.record.write(record.fields)
    }
    return .repair(members.table, record)
  }

  /// Deletes the damaged files if `error` says that the new ones do not fit beside them, and the peers have a leader,
  /// which has all the data. Returns whether it did.
  private func freeSpace(
    after error: any Error,
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws -> Bool {
    let isDiskFull =
      switch error {
      case StorageError.diskFull: true
      case let error as LogError: error.isDiskFull
      default: false
      }
    let damaged = DamagedFiles(directory)
    guard isDiskFull, damaged.exist, let members = storedMembers(of: directory),
      await bootstrap.hasLeader(amongPeersOf: members)
    else { return false }
    damaged.remove()
    logger.notice(
      "deleted the damaged files of the last repair",
      metadata: ["reason": "the disk needs their space"]
    )
    return !damaged.exist
  }
}
