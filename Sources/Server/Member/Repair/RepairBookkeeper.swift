import Logging
import MartletBase
import MartletConfiguration
import MartletFiles
import MartletMemberFiles
import MartletMembership
import MartletReplica
import MartletThreads
import Synchronization

/// Maintains the files that repairs depend on while the member runs, on a thread of its own: it updates the copy of the
/// member list, records the end of a repair, and deletes damaged files when their space is needed. Thread-safe.
package final class RepairBookkeeper: Sendable {
  /// The repair that this run of the member continues.
  let record: RepairRecord?
  package let history: RepairHistory
  let files: RepairFiles
  private let damagedFiles: DamagedFiles
  private let isEncrypted: Bool
  private let logger: Logger

  private let members: Mutex<KnownMembers>
  private let hasCaughtUp: Atomic<Bool>
  private let hasRecord: Atomic<Bool>
  private let needsSpace = Atomic<Bool>(false)
  private let wakeUps = Mailbox<Void>()

  private static let retryNanoseconds: UInt64 = 1_000_000_000
  private static let idleNanoseconds: UInt64 = 3600_000_000_000

  init(_ opened: OpenedMember, _ source: ServerConfiguration, logger: Logger) {
    let directory = opened.directory
    record = opened.repair
    files = RepairFiles(dataDirectory: directory.path)
    history = RepairHistory(files.history.read())
    damagedFiles = DamagedFiles(directory)
    isEncrypted = directory.dataKey != nil
    self.logger = logger
    members = Mutex(
      KnownMembers(
        memberID: opened.identity.memberID,
        table: opened.standbyMembers ?? opened.machine.tables.members,
        logLocation: KnownMembers.logLocation(of: source.logDirectory)
      )
    )
    hasCaughtUp = Atomic(opened.repair == nil)
    hasRecord = Atomic(opened.repair != nil)
  }

  var knownMembers: KnownMembers { members.withLock { $0 } }

  /// Whether the data directory still says that the member awaits repair.
  var isRepairRecorded: Bool { hasRecord.load(ordering: .acquiring) }

  // These return at once.

  func note(_ table: MemberTable) {
    members.withLock { $0.table = table }
    wakeUps.post(())
  }

  func note(_ note: ReplicaThread.Note, hasLeader: Bool) {
    switch note {
    case .repairFinished:
      hasCaughtUp.store(true, ordering: .releasing)
      wakeUps.post(())
    case .lacksRoom where hasLeader || !isRepairRecorded: freeSpace()
    default: break
    }
  }

  /// Gives up the damaged files. During a repair, call it only if a leader offers the data.
  func freeSpace() {
    needsSpace.store(true, ordering: .releasing)
    wakeUps.post(())
  }

  /// Has the copy of the member list verified, and rewritten if it is damaged.
  func verify() {
    wakeUps.post(())
  }

  /// The background job.
  package func run() async {
    await WorkerThread.run(name: "martlet-repair", closing: wakeUps) { [self] in
      var hasFailed = false
      repeat {
        hasFailed = !update(logsFailure: !hasFailed)
      } while wakeUps.sleep(nanoseconds: hasFailed ? Self.retryNanoseconds : Self.idleNanoseconds)
      _ = update(logsFailure: !hasFailed)
    }
  }

  private func update(logsFailure: Bool) -> Bool {
    if needsSpace.exchange(false, ordering: .acquiring) {
      removeDamagedFiles(because: "the disk needs their space")
    }
    do throws(FileError) {
      if isRepairRecorded, hasCaughtUp.load(ordering: .acquiring) {
        try files.record.remove()
        hasRecord.store(false, ordering: .releasing)
      }
      if isEncrypted, !isRepairRecorded {
        removeDamagedFiles(because: "they may hold data from before encryption was enabled")
      }
      let known = knownMembers
      if KnownMembers(files.members.read()) != known { try files.members.write(known.fields) }
      return true
    } catch {
      if logsFailure {
        logger.warning("failed to update a file; retrying", metadata: ["cause": "\(error)"])
      }
      return false
    }
  }

  private func removeDamagedFiles(because reason: String) {
    guard damagedFiles.exist else { return }
    damagedFiles.remove()
    logger.notice("deleted the damaged files of the last repair", metadata: ["reason": "\(reason)"])
  }
}
