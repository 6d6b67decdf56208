package import Logging
import MartletBase
import MartletConfiguration
package import MartletFiles
import MartletMemberFiles
import MartletMembership
package import MartletProto
package import MartletRepair
import MartletReplica
import MartletStartRules
import MartletThreads
import Synchronization

/// Maintains the files that repairs depend on while the member runs, on a thread of its own: it
/// updates the copy of the member list, records the end of a repair, and deletes the damaged files
/// that `SetAsidePolicy` allows it to delete. Thread-safe.
package final class RepairBookkeeper: Sendable {
  /// The repair that this run of the member continues.
  let record: RepairRecord?
  package let history: RepairHistory
  let files: RepairFiles
  private let setAside: SetAsideFiles
  private let isEncrypted: Bool
  private let logger: Logger

  private let members: Mutex<KnownMembers>
  private let hasCaughtUp: Atomic<Bool>
  private let hasRecord: Atomic<Bool>
  /// False for a diverged member, and for a standby until it has loaded a base snapshot.
  private let hasData: Atomic<Bool>
  /// The proof that came with a pending request for space.
  private let spaceRequest = Mutex<SetAsidePolicy.Proof?>(nil)
  private let kept = Mutex<[Martletpb.SetAsideReport]>([])
  private let wakeUps = Mailbox<Void>()

  private static let retryNanoseconds: UInt64 = 1_000_000_000
  private static let idleNanoseconds: UInt64 = 3600_000_000_000

  init(
    _ opened: MemberFiles,
    _ machine: ReplicaMachine,
    _ source: ServerConfiguration,
    logger: Logger
  ) {
    let directory = opened.directory
    record = opened.plan.repair
    files = RepairFiles(dataDirectory: directory.path)
    history = RepairHistory(files.history.read())
    setAside = SetAsideFiles(directory)
    isEncrypted = directory.dataKey != nil
    self.logger = logger
    members = Mutex(
      KnownMembers(
        memberID: opened.identity.memberID,
        table: opened.standbyMembers ?? machine.tables.members,
        logLocation: KnownMembers.logLocation(of: source.logDirectory)
      )
    )
    hasCaughtUp = Atomic(opened.plan.repair == nil)
    hasRecord = Atomic(opened.plan.repair != nil)
    let status = machine.status
    hasData = Atomic(status.divergence == nil && status.applied > .zero)
  }

  var knownMembers: KnownMembers { members.withLock { $0 } }

  /// Whether the data directory still says that the member awaits repair.
  var isRepairRecorded: Bool { hasRecord.load(ordering: .acquiring) }

  /// The set-aside files that only an operator may delete.
  package var keptFiles: [Martletpb.SetAsideReport] { kept.withLock { $0 } }

  // These return at once.

  func note(_ table: MemberTable) {
    members.withLock { $0.table = table }
    wakeUps.post(())
  }

  func noteRepairFinished() {
    hasCaughtUp.store(true, ordering: .releasing)
    wakeUps.post(())
  }

  func noteSnapshotInstalled() {
    hasData.store(true, ordering: .releasing)
    wakeUps.post(())
  }

  /// Requests the deletion of the damaged files, if another copy of the data exists.
  func freeSpace(hasLeader: Bool) {
    spaceRequest.withLock { $0 = hasLeader ? .leader : .nothing }
    wakeUps.post(())
  }

  /// Has the copy of the member list verified, and rewritten if it is damaged.
  func verify() {
    wakeUps.post(())
  }

  /// The background job.
  package func run() async {
    await BlockingWork.runJob(name: "martlet-repair", closing: wakeUps) { [self] in
      var hasFailed = false
      var isBusy = false
      repeat {
        hasFailed = !update(logsFailure: !hasFailed)
        // An operator may delete kept files at any time.
        isBusy = hasFailed || !keptFiles.isEmpty
      } while wakeUps.sleep(nanoseconds: isBusy ? Self.retryNanoseconds : Self.idleNanoseconds)
      _ = update(logsFailure: !hasFailed)
    }
  }

  private func update(logsFailure: Bool) -> Bool {
    do throws(FileError) {
      if let proof = spaceRequest.withLock({ $0.take() }) {
        try deleteDamagedFiles(proof, needsSpace: true)
      }
      if isRepairRecorded, hasCaughtUp.load(ordering: .acquiring) {
        try files.record.remove()
        hasRecord.store(false, ordering: .releasing)
      }
      let known = knownMembers
      if KnownMembers(files.members.read()) != known { try files.members.write(known.fields) }
      try deleteDamagedFiles(.nothing, needsSpace: false)
      try listKeptFiles()
      return true
    } catch {
      if logsFailure {
        logger.warning("failed to update a file; retrying", metadata: ["cause": "\(error)"])
      }
      return false
    }
  }

  /// `other` is the proof of a copy elsewhere.
  private func deleteDamagedFiles(_ other: SetAsidePolicy.Proof, needsSpace: Bool) throws(FileError)
  {
    let isComplete = !isRepairRecorded && hasData.load(ordering: .acquiring)
    let policy = SetAsidePolicy(
      proof: isComplete ? .ownStore : other,
      needsSpace: needsSpace,
      isEncrypted: isEncrypted
    )
    try setAside.delete(by: policy, logger: logger)
  }

  private func listKeptFiles() throws(FileError) {
    let reports = try setAside.copies().filter { !$0.label.reason.isReplaceable }.map {
      Martletpb.SetAsideReport(
        name: $0.name.description,
        reason: $0.label.reason.rawValue,
        exposesData: isEncrypted && !$0.label.isEncrypted
      )
    }
    kept.withLock { $0 = reports }
  }
}

extension SetAsideFiles {
  /// Deletes the set-aside files that the policy allows, and returns whether there were any.
  @discardableResult
  package func delete(by policy: SetAsidePolicy, logger: Logger) throws(FileError) -> Bool {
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
