import Glibc
import Logging
import MartletBase
import MartletConfiguration
import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMember
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStandby
import MartletStartRules

// The steps that change files.
extension MemberStart {
  private var steps: RepairSteps { RepairSteps(directory) }

  func perform(_ step: StartStep) async throws {
    let diagnosis: Diagnosis? = facts.diagnosis.take()
    // The store that a step moves or changes must be the one that was judged.
    if facts.directory.data?.hasTwoStores != true {
      try StoreLink(dataDirectory: directory.path).settle()
    }
    switch step {
    case .claim(let copyCheck, let record):
      facts.place = try await claim(copyCheck, record)
      facts.diagnosis = diagnosis
    case .rewriteIdentity(let known, let damage):
      // The mark of encryption is added again when the member's files are opened.
      try directory.writeIdentity(memberID: known.memberID, clusterID: known.table.clusterID)
      count(damage, "rewrote the damaged identity of the data directory")
      facts.diagnosis = diagnosis
    case .keepStore(let isLink):
      try noteLostWrites()
      let link: String = DataDirectory.etcdDatabase(path: directory.path)
      try isLink ? Files.move(link, to: directory.databaseFile) : Files.remove(link)
      try Files.syncDirectory(directory.databasePath)
      logger.warning("\(step.summary)")
    case .reconcileLog(let mark, let keepsSegments):
      try noteLostWrites()
      if let mark { try restartLog(at: mark, keepsSegments) }
      try RecordFile("\(directory.logPath)/\(SegmentNames.witness)").remove()
      logger.warning("\(step.summary)")
    case .beginRepair(let damage, let members, let state):
      try beginRepair(of: damage, members, state ?? stateFromLog())
    case .recordDivergence(let divergence):
      steps.setAside.releaseReserves()
      try steps.files.write(divergence)
    case .acceptOffer:
      try steps.acceptReplacement()
      // An operator has deleted the file to end a delay. The metric must still show this repair.
      if let history = diagnosis?.history, !steps.files.history.exists {
        try? steps.files.history.write(history.withoutDelay.fields)
      }
    case .continueRepair:
      guard let record = try steps.complete(), facts.directory.repair?.step == .setAside else {
        return
      }
      logger.notice(
        "a leader has the data; this member's own files are set aside",
        metadata: paths(of: record.target)
      )
    case .reloadStandby(let damage):
      // Damaged files are better than none.
      _ = try await StandbyPlan(configuration).waitForBase(logger)
      _ = try stateFromLog()
      let name: SetAsideName = try steps.setAside.setAsideUnrecorded(
        steps.label(.damaged, "\(damage)")
      )
      count(
        damage,
        "this standby's data is damaged; loading it from the backup again",
        paths(of: name)
      )
    case .completePromotion:
      do {
        try convert(directory)
        try StandbyRecord(in: directory.path)?.promotion?.complete(
          in: directory,
          configuration,
          logger: logger
        )
      } catch {
        throw StartError.failed(
          "cannot complete the promotion; the next start resumes it: \(error)"
        )
      }
    default:
      preconditionFailure("\(step) is not performed here")
    }
  }

  /// The original of this copy was writing. Unless peers have those writes, their revisions must not be used again.
  private func noteLostWrites() throws {
    if !facts.flags.isStandby { try StateFile.raiseRevision.set(true, in: directory.path) }
  }

  /// The member's votes and acknowledgements, as far as they can still be read. Throws for the log of another member.
  func stateFromLog() throws -> RepairState {
    try steps.stateFromLog(key: try? directory.readDataKey(with: configuration.keyring))
  }

  private func beginRepair(of damage: Damage, _ members: KnownMembers, _ state: RepairState) throws
  {
    steps.setAside.releaseReserves()
    try steps.files.members.write(members.fields)
    try steps.begin(steps.label(damage.setAsideReason, "\(damage)"), state)
    count(damage, "this member's data is damaged; repairing it from its peers")
    guard damage.cause == .dataKey else { return }
    // The new files get a new data key. Only the remains of the old one could ever open the old files.
    let file = directory.dataKeyFile
    var name = SetAsideName.first
    while Files.isTaken("\(file).\(name)") { name = SetAsideName(after: [name]) }
    link(file, "\(file).\(name)")
  }

  private func count(_ damage: Damage, _ message: Logger.Message, _ fields: Logger.Metadata = [:]) {
    var history = RepairHistory(steps.files.history.read())
    history.add(damage.cause, at: SystemTime.wallNanoseconds / 1_000_000_000)
    do {
      try steps.files.history.write(history.fields)
    } catch {
      logger.warning("failed to record the repair in its history", metadata: ["cause": "\(error)"])
    }
    logger.error(
      message,
      metadata: fields.merging(["cause": "\(damage.cause.rawValue)", "damage": "\(damage)"]) { $1 }
    )
  }

  private func paths(of name: SetAsideName) -> Logger.Metadata {
    let place: SetAsideFiles.Place = steps.setAside.place(of: name)
    return ["damaged-files": "\(place.store),\(place.log)"]
  }

  /// Returns whether any files were deleted.
  func freeSpace(_ mayUseOwnFiles: Bool) throws -> Bool {
    let policy = SetAsidePolicy(proof: .leader, needsSpace: true, isEncrypted: false)
    if try steps.setAside.delete(by: policy, logger: logger) { return true }
    // Without disk space for the staged files, the member can never receive the leader's offer.
    guard mayUseOwnFiles else { return false }
    try steps.acceptReplacement()
    try steps.complete()
    return try steps.setAside.delete(by: policy, logger: logger)
  }

  /// The copied witness stays until the end, so the next start repeats an interrupted attempt.
  private func restartLog(at mark: LogMark, _ keepsSegments: Bool) throws {
    try steps.setAside.removeStaged()
    try SegmentedLog.open(
      directory: steps.setAside.staged.log,
      files: PosixFileSystem(),
      metadata: directory.identity.map {
        LogMetadata(clusterID: $0.clusterID, memberID: $0.memberID)
      },
      key: directory.readDataKey(with: configuration.keyring)
    ).log.begin(after: mark)
    let label: SetAsideLabel = steps.label(
      .operatorRequest,
      "the log was copied later than the store"
    )
    try steps.setAside.replaceSegments(keepingAs: keepsSegments ? label : nil)
  }

  // MARK: etcd

  func takeOver(_ survey: DirectorySurvey) throws {
    logger.notice("taking over etcd's data", metadata: ["path": "\(directory.path)"])
    let start: ContinuousClock.Instant = .now
    directory.unlock()
    let summary = try EtcdTakeOver(configuration).run(
      reusing: survey.isCurrent ? survey.etcd : nil,
      Self.progress(logger)
    )
    logger.notice(
      "took over etcd's data",
      metadata: [
        "member": "\(summary.memberID)", "cluster": "\(summary.clusterID)",
        "members": "\(summary.memberCount)", "revision": "\(summary.revision)",
        "applied": "\(summary.applied)", "last": "\(summary.last)",
        "leases": "\(summary.leaseCount)", "users": "\(summary.userCount)",
        "took": "\(.now - start)",
      ]
    )
    logger.notice(
      "kept etcd's database under a new name; it is no longer updated, so use `snapshot save` for backups",
      metadata: ["path": "\(DataDirectory.retiredEtcdDatabase(path: directory.path))"]
    )
  }

  static func progress(_ logger: Logger) -> ProgressReport {
    var last: ContinuousClock.Instant = .now
    return { step in
      guard .now - last >= .seconds(2), step.totalBytes > 0 else { return }
      last = .now
      logger.notice(
        "taking over etcd's data",
        metadata: ["step": "\(step.phase)", "percent": "\(step.doneBytes * 100 / step.totalBytes)"]
      )
    }
  }
}
