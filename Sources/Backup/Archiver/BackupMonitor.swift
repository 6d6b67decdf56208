import Logging
import MartletBase
import MartletCrypto
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletThreads

/// The thread that measures the backup's lag, limits the held log to what the disk can spare, reloads the keys and
/// commits the ledger. It never uses the target, so it continues while that hangs.
struct BackupMonitor {
  let member: any ArchiveHost
  let progress: ArchiveProgress
  let bufferBytes: Int
  let keys: any BackupKeys
  /// A greater lag is logged.
  var lagMax = Duration.seconds(10)
  private var nextReload = MonotonicTime.now
  /// The last record that was proposed, and when. A proposal may be lost, and is then repeated.
  private var proposed: (record: Martletpb.BackupRecord, time: MonotonicTime)?
  /// When the lag was last logged; nil while there is none.
  private var lagLogged: MonotonicTime?

  private static let interval = Duration.milliseconds(250)
  private static let repeatInterval = Duration.seconds(1)
  /// Enough for a target that works to keep up with a nearly full member.
  private static let heldBytesMin = 1 << 20

  init(
    member: any ArchiveHost,
    progress: ArchiveProgress,
    bufferBytes: Int,
    keys: any BackupKeys
  ) {
    self.member = member
    self.progress = progress
    self.bufferBytes = bufferBytes
    self.keys = keys
  }

  /// Runs until `wakeups` is closed.
  mutating func run(_ wakeups: Mailbox<Void>) {
    repeat {
      reloadKeys()
      commitLedger()
      measureLag()
      try? limitHold()
    } while wakeups.sleep(nanoseconds: Self.interval.wholeNanoseconds)
  }

  private mutating func reloadKeys() {
    guard .now >= nextReload else { return }
    nextReload = .after(Self.repeatInterval)
    let problem = keys.reload(isRotated: member.isRotated)
    if let problem, problem != progress.current.keyProblem {
      member.logger.warning("the backup keeps its key", metadata: ["cause": "\(problem)"])
    }
    let current = keys.current
    if progress.switchKeys(to: current, applied: member.status.replica.applied) {
      member.logger.notice("the backup has a new key", metadata: ["key": "\(current[0])"])
    }
    progress.update { $0.keyProblem = problem }
  }

  private mutating func commitLedger() {
    let status: ArchiveHostStatus = member.status
    progress.update { $0.ledger?.noteAlarms(in: status.backupRecord) }
    let state: ArchiveProgress.State = progress.current
    guard let ledger = state.ledger,
      status.replica.role == .leader, ledger.term == status.replica.term,
      ledger.record.history == state.history?.rawValue,
      ledger.differs(from: status.backupRecord)
    else { return }
    if let proposed, proposed.record == ledger.record, proposed.time.age < Self.repeatInterval {
      return
    }
    proposed = (ledger.record, .now)
    member.propose(.recordBackup, ledger.record)
  }

  private mutating func measureLag() {
    let status = member.status.replica
    let now = MonotonicTime.now.nanoseconds
    progress.update { $0.samples.note(applied: status.applied, now: now) }
    let state = progress.current
    let lag: Duration = state.reach(member.status).lag
    guard status.role == .leader else {
      lagLogged = nil
      return
    }
    if lag < lagMax {
      if lagLogged.take() != nil { member.logger.notice("the backup has caught up") }
    } else if Self.isDue(&lagLogged) {
      member.logger.warning(
        "the backup is behind",
        metadata: [
          "lag": .duration(lag),
          "held-bytes": .stringConvertible(state.heldBytes),
          "held-bytes-max": .stringConvertible(state.heldBytesMax),
        ]
      )
    }
  }

  private func limitHold() throws {
    let spare = member.freeLogBytes.map { max($0 / 2, Self.heldBytesMin) }
    let limit = min(bufferBytes, spare ?? .max)
    let held = try member.call(.limitBackupHold(bytesMax: limit))
    progress.update {
      $0.heldBytes = held
      $0.heldBytesMax = limit
    }
  }

  private static func isDue(_ logged: inout MonotonicTime?) -> Bool {
    if let logged, logged.age < ArchiveProgress.logInterval { return false }
    logged = .now
    return true
  }
}
