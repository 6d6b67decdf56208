import Glibc
package import Logging
import MartletBase
package import MartletConfiguration
import MartletFiles
import MartletLog
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStorage

/// Opens a member's files, and begins or resumes a repair if they are damaged.
///
/// No file is changed until the damage is known not to be a configuration mistake and the member is known to have peers.
/// The store and the log are moved only when a leader has offered a replacement. Every step can be repeated, so a crash only
/// delays the repair.
package struct RepairingStart {
  let configuration: ResolvedConfiguration
  let logger: Logger
  let files: RepairFiles

  package init(configuration: ResolvedConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = logger
    files = RepairFiles(dataDirectory: configuration.dataDirectoryPath)
  }

  /// Locks the data directory and returns the result of `body`. If `body` throws an error that is
  /// evidence of damage, it must have closed the store and the log, and is called again for a
  /// repair.
  ///
  /// `diagnosis` is the finding that has ended the member's previous run in this process. `makeTLS`
  /// is called when the directory is locked, because it may write a self-signed certificate there. `checkPlace`
  /// is called before any file is opened or moved.
  package func open<Member>(
    after diagnosis: Diagnosis?,
    makeTLS: () throws -> PeerTLS?,
    checkPlace: (DataDirectory, PeerTLS?) async throws -> Void,
    _ body: (DataDirectory, MemberOrigin, PeerTLS?) throws -> Member
  ) async throws -> Member {
    let directory = try openDirectory(diagnosis == nil ? TLSCheck(configuration) : nil)
    do {
      let tls = try makeTLS()
      let bootstrap = Bootstrap(configuration: configuration, tls: tls, logger: logger)
      let origin = try await bootstrap.origin(for: directory)
      try await checkPlace(directory, tls)
      guard directory.identity != nil else { return try body(directory, origin, tls) }
      if let diagnosis { try await persist(diagnosis, directory, bootstrap) }
      var hasBegunRepair = false
      while true {
        let resumed = try await resume(directory, bootstrap)
        do {
          let opened = resumed?.repair?.step == .wait ? try directory.staged() : directory
          return try body(opened, resumed ?? restricted(origin, directory), tls)
        } catch {
          if !hasBegunRepair, let diagnosis = Diagnosis(opening: error) {
            try await persist(diagnosis, directory, bootstrap)
            hasBegunRepair = true
            continue
          }
          guard let record = resumed?.repair,
            try await freeSpace(after: error, for: record, directory, bootstrap)
          else { throw error }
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

  /// Makes the consequence of a finding durable.
  private func persist(
    _ diagnosis: Diagnosis,
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws {
    switch diagnosis.finding {
    case .damage(let damage):
      // `openDirectory` has rewritten a damaged identity.
      if damage.cause != .identity { try await begin(damage, diagnosis, directory, bootstrap) }
    case .divergence(let divergence):
      SetAsideFiles(directory).releaseReserves()
      try files.write(divergence)
    case .offer:
      try RepairSteps(directory).acceptReplacement()
      // An operator has deleted the file to end a delay. The metric must still show this repair.
      if let history = diagnosis.history, !files.history.exists {
        try? files.history.write(history.withoutDelay.fields)
      }
    }
  }

  /// Records the repair, or throws the reason why there can be none.
  private func begin(
    _ damage: Damage,
    _ diagnosis: Diagnosis,
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws {
    let stored = diagnosis.members ?? storedMembers(of: directory)
    if diagnosis.members == nil { try checkLogIsOwn(damage, stored, directory) }
    try checkHasNotDiverged(damage)
    let members = try await membersForRepair(of: damage.description, stored, directory, bootstrap)
    let steps = RepairSteps(directory)
    let state = try diagnosis.state ?? stateFromLog(damage, directory)
    let label = steps.label(damage.setAsideReason, damage.description)
    steps.setAside.releaseReserves()
    try files.members.write(members.fields)
    try steps.begin(label, state)
    if damage.cause == .dataKey { keepDataKey(of: directory) }
    count(damage)
    logger.error(
      "this member's data is damaged; repairing it from its peers",
      metadata: ["cause": "\(damage.cause.rawValue)", "damage": "\(damage)"]
    )
  }

  /// The new files get a new data key. Only the remains of the old one could ever open the old files.
  private func keepDataKey(of directory: DataDirectory) {
    let file = directory.dataKeyFile
    var name = SetAsideName.first
    while Files.isTaken("\(file).\(name)") { name = SetAsideName(after: [name]) }
    link(file, "\(file).\(name)")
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

  /// The member's votes and acknowledgements, as far as they can still be read from the log.
  private func stateFromLog(_ damage: Damage, _ directory: DataDirectory) throws -> RepairState {
    if damage.cause == .lostEntries { return .unknown }
    let key = try? directory.readDataKey(with: configuration.keyring)
    return try RepairSteps(directory).stateFromLog(key: key)
  }

  // MARK: Resuming

  /// Completes the recorded steps of a repair. Returns nil unless the member is under repair or has diverged.
  private func resume(
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws -> MemberOrigin? {
    let (steps, stored) = (RepairSteps(directory), storedMembers(of: directory))
    let pending = steps.record
    if pending != nil { try checkLogLocation(stored, "this member awaits repair") }
    let record = try steps.complete()
    if let record, pending?.step == .setAside {
      let place = steps.setAside.place(of: record.target)
      logger.notice(
        "a leader has the data; this member's own files are set aside",
        metadata: ["damaged-files": "\(place.store),\(place.log)"]
      )
    }
    if forcesNewCluster(in: directory), record == nil || record?.step == .restored { return nil }
    if let divergence = files.divergence { return .diverged(divergence) }
    guard let record else { return nil }
    let members = try await membersForRepair(of: record.label.detail, stored, directory, bootstrap)
    return .repair(members.table, record)
  }

  /// Deletes damaged files if `error` says that the new ones do not fit beside them, and the peers have a leader, which has
  /// all the data. Returns whether it did.
  private func freeSpace(
    after error: any Error,
    for record: RepairRecord,
    _ directory: DataDirectory,
    _ bootstrap: Bootstrap
  ) async throws -> Bool {
    let isDiskFull =
      switch error {
      case StorageError.diskFull: true
      case let error as LogError: error.isDiskFull
      case DataDirectoryError.cannotCreate(_, ENOSPC): true
      default: false
      }
    guard isDiskFull, let members = storedMembers(of: directory),
      await bootstrap.hasLeader(amongPeersOf: members)
    else { return false }
    let steps = RepairSteps(directory)
    let policy = SetAsidePolicy(proof: .leader, needsSpace: true, isEncrypted: false)
    if try steps.setAside.delete(by: policy, logger: logger) { return true }
    // Without disk space for the staged files, the member can never receive the leader's offer.
    guard record.step == .wait, record.label.reason.isReplaceable else { return false }
    try steps.acceptReplacement()
    try steps.complete()
    return try steps.setAside.delete(by: policy, logger: logger)
  }
}

extension SetAsideFiles {
  /// Deletes the set-aside files that the policy allows, and returns whether there were any.
  @discardableResult
  func delete(by policy: SetAsidePolicy, logger: Logger) throws(FileError) -> Bool {
    let names = policy.deletable(among: try copies())
    for name in names {
      try delete(name)
      logger.notice(
        "deleted the damaged files of a repair",
        metadata: ["name": "\(name)", "reason": "\(policy.reason)"]
      )
    }
    return !names.isEmpty
  }
}
