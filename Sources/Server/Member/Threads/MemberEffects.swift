import CoreMetrics
import Logging
import MartletAuth
import MartletBase
import MartletEvents
import MartletLog
import MartletMVCC
import MartletMembership
import MartletPeer
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStartRules
import MartletStorage
import MartletTelemetry
import MartletThreads

/// Carries out the output of the replica's turns in a server, except that for clients (`ReplicaResults`). Only the thread that runs
/// the replica uses it.
final class MemberEffects: ReplicaEffects {
  let driver: ReplicaDriver
  private var machine: ReplicaMachine { driver.machine }
  let memberID: MemberID
  let status: PublishedStatus
  let peers: PeerTransport
  private let gate: PeerGate
  let logWriter: LogWriter
  let flusher: FlushWorker
  private let quota: StoreQuota
  private let bookkeeper: RepairBookkeeper
  private let place: PlaceKeeper
  let metrics: MemberMetrics
  let fatal: FailureLatch
  let logger: Logger

  private var lastStatus = ReplicaStatus()
  /// The replicated tables whose changes were logged; nil before the first turn.
  private var lastTables: ReplicatedTables?
  /// Whether the disk lacks space for the log's next segment, and for further growth of the store's
  /// file.
  private var logLacksRoom = false
  private var storeLacksRoom = false
  /// Whether the disk was last reported as full.
  private var isDiskFull = false

  init(
    _ machine: ReplicaMachine,
    memberID: MemberID,
    status: PublishedStatus,
    peers: PeerTransport,
    gate: PeerGate,
    logWriter: LogWriter,
    flusher: FlushWorker,
    quota: StoreQuota,
    bookkeeper: RepairBookkeeper,
    place: PlaceKeeper,
    metrics: MemberMetrics,
    fatal: FailureLatch,
    logger: Logger
  ) {
    driver = ReplicaDriver(machine)
    self.memberID = memberID
    self.status = status
    self.peers = peers
    self.gate = gate
    self.logWriter = logWriter
    self.flusher = flusher
    self.quota = quota
    self.bookkeeper = bookkeeper
    self.place = place
    self.metrics = metrics
    self.fatal = fatal
    self.logger = logger
  }

  // MARK: Peers and disks

  func send(_ messages: [RaftMessage]) { peers.send(messages) }
  func log(_ work: LogWork) { logWriter.post(work) }
  func flush(_ flush: ReplicaOutput.Flush) { flusher.post(.flush(flush)) }
  func compact() { flusher.post(.compact) }

  func note(logLacksRoom: Bool) {
    self.logLacksRoom = logLacksRoom
    noteDiskFull()
  }

  func note(storeLacksRoom: Bool) {
    self.storeLacksRoom = storeLacksRoom
    noteDiskFull()
  }

  /// Reports a full disk, so that nothing more is added while there is still space for deletes and
  /// compactions. In a cluster, the others' disks may have space, and this member continues to
  /// apply the entries that they commit.
  private func noteDiskFull() {
    let isFull = logLacksRoom || storeLacksRoom
    guard isFull != isDiskFull else { return }
    isDiskFull = isFull
    if isFull {
      bookkeeper.freeSpace(hasLeader: status.hasLeader)
      logger.error(
        "no space left on device: writes that add data are rejected until space is freed"
      )
    } else {
      logger.notice("disk space is available again")
    }
    quota.note(isDiskFull: isFull && machine.isAlone)
  }

  // MARK: Events

  func noteAutoCompaction(_ completion: CompactionPolicy.Completion) {
    let event: ServerEvent
    switch completion.mode {
    case .periodic: event = .compactedByPeriod
    case .revision: event = .compactedByRevision
    case .space: return
    }
    let took = Logger.MetadataValue.duration(nanoseconds: completion.nanoseconds)
    logger.log(event, ["revision": .number(completion.revision), "took": took])
  }

  func noteFailure(_ failure: ReplicaFailure) {
    switch failure {
    case .needsRepair(let cause, let state):
      status.integrity.stateForRepair = state
      status.integrity.report(Damage(cause))
    case .diverged(let divergence): status.integrity.report(divergence)
    case .foundedAgain: fatal.fail(place.preventStart(as: .founder))
    default: fatal.fail(failure.description)
    }
    driver.stop()
  }

  func noteRepairFinished() { bookkeeper.noteRepairFinished() }

  func noteCorruption(_ corruption: ReplicaOutput.Corruption) {
    var metadata = corruption.report?.logMetadata ?? [:]
    metadata["entry"] = "\(corruption.entry)"
    metadata["member"] = "\(corruption.member)"
    metadata["meaning"] = .string(
      corruption.member == .none
        ? "the members' data differs and no majority agrees: all writes are rejected"
        : "this member's data differs from the others': it stops serving requests"
    )
    logger.log(.otherHash, metadata)
  }

  func noteInstalled(_ mark: LogMark) {
    logger.log(
      .appliedSnapshot,
      [
        "incoming-leader-snapshot-index": .number(mark.index),
        "incoming-leader-snapshot-term": "\(mark.term)", "revision": .number(machine.revision),
      ]
    )
    metrics.snapshotsBeingApplied.set(0)
    bookkeeper.noteSnapshotInstalled()
  }

  // MARK: The published state

  func publish(_ machine: ReplicaMachine) {
    if machine.tables.version != lastTables?.version {
      noteChanges(from: lastTables, to: machine.tables)
      lastTables = machine.tables
    }
    let new = machine.status
    if new == lastStatus { return }
    logRole(new)
    lastStatus = new
    status.publish(new)
  }

  /// Logs a change of the leader or of this member's role.
  private func logRole(_ new: ReplicaStatus) {
    guard new.role != lastStatus.role || new.leader != lastStatus.leader else { return }
    let member = "\(memberID)"
    let term = "\(new.term)"
    let fields: Logger.Metadata = [
      "logger": "raft", "leader": "\(new.leader)", "role": "\(new.role)", "term": "\(term)",
    ]
    if new.role != lastStatus.role {
      logger.log(.became(new.role.text, member: member, term: term), fields)
    }
    guard new.leader != lastStatus.leader else { return }
    if new.leader == .none {
      logger.log(.lost("\(lastStatus.leader)", member: member, term: term), fields)
    } else {
      logger.log(.elected("\(new.leader)", member: member, term: term), fields)
    }
  }

  /// Logs the changes to the tables, and reports new members and promotions.
  private func noteChanges(from old: ReplicatedTables?, to new: ReplicatedTables) {
    if new.members != old?.members, status.role.mayContactPeers {
      gate.update(peers: new.members.members.map(PeerAddress.init))
      bookkeeper.note(new.members)
    }
    if let old { new.members.logChanges(since: old.members, at: memberID, to: logger) }
    for member in new.members.members where !member.isLearner && machine.status.role == .leader {
      if old?.members[member.id]?.isLearner == true { metrics.learnerPromotions.increment() }
    }
    if new.featureLevel > old?.featureLevel ?? .initial {
      logger.notice(
        "the cluster is at feature level \(new.featureLevel)",
        metadata: ["feature-level": .stringConvertible(new.featureLevel.number)]
      )
    }
    let known = old?.alarms ?? AlarmTable()
    for alarm in new.alarms.alarms where !known.contains(alarm) {
      logger.log(.alarmRaised, ["alarm": "\(alarm.type)", "from": "\(alarm.memberID)"])
    }
    for alarm in known.alarms where !new.alarms.contains(alarm) {
      logger.log(.alarmDisarmed, ["alarm": "\(alarm.type)", "from": "\(alarm.memberID)"])
    }
    if let old, old.auth.isEnabled != new.auth.isEnabled {
      logger.log(new.auth.isEnabled ? .usersOn : .usersOff)
    }
  }
}

extension Role {
  /// The role's name in etcd's log.
  fileprivate var text: String { self == .preCandidate ? "pre-candidate" : "\(self)" }
}
