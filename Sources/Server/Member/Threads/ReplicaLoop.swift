import Logging
import MartletAuth
import MartletBase
import MartletEvents
import MartletLog
import MartletMVCC
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// Runs the replica's turns, on its own thread (`run`) or inline on a thread that delivers an input
/// (`runHere`), and carries out their output.
final class ReplicaLoop: @unchecked Sendable {
  private let mailbox: Mailbox<ReplicaThread.Input>
  private let logWriter: LogWriter
  /// Whether the replica has stopped. The thread that holds this lock runs the replica. The lock
  /// also guards all properties below.
  private let hasStopped = Mutex(false)

  private let driver: ReplicaDriver
  private var machine: ReplicaMachine { driver.machine }
  private let memberID: MemberID
  private let tickNanoseconds: UInt64
  private let status: PublishedStatus
  private let proposalLimiter: ProposalLimiter
  private let logger: Logger
  let callbacks: ReplicaThread.Callbacks
  private let flusher: FlushWorker
  private var lastStatus = ReplicaStatus()
  /// The replicated tables whose changes were logged; nil before the first turn.
  private var lastTables: ReplicatedTables?
  private var transfers: TransferWaiters
  private var isStopping = false
  /// When `sendDuringApply` may next send heartbeats.
  private var nextKeepAlive = MonotonicTime(nanoseconds: 0)
  /// Whether the disk lacks space for the log's next segment, and for further growth of the store's
  /// file.
  private var logLacksRoom = false
  private var storeLacksRoom = false
  /// Whether the disk was last reported as full.
  private var isDiskFull = false
  private let refusedMessages = LogRateLimiter(burst: 5, perSecond: 1)
  private let lateHeartbeats = LogRateLimiter(burst: 5, perSecond: 1)

  init(
    _ mailbox: Mailbox<ReplicaThread.Input>,
    machine: ReplicaMachine,
    memberID: MemberID,
    tickNanoseconds: UInt64,
    status: PublishedStatus,
    proposalLimiter: ProposalLimiter,
    logger: Logger,
    callbacks: ReplicaThread.Callbacks,
    logWriter: LogWriter,
    flusher: FlushWorker
  ) {
    self.mailbox = mailbox
    driver = ReplicaDriver(machine)
    self.memberID = memberID
    transfers = TransferWaiters(memberID: memberID, logger: logger)
    self.tickNanoseconds = tickNanoseconds
    self.status = status
    self.proposalLimiter = proposalLimiter
    self.logger = logger
    self.callbacks = callbacks
    self.logWriter = logWriter
    self.flusher = flusher
    machine.whileApplying = { [unowned self] in sendDuringApply() }
  }

  /// The body of the replica's thread.
  func run() {
    var inputs: [ReplicaThread.Input] = []
    var nextTick = MonotonicTime.now.advanced(byNanoseconds: tickNanoseconds)
    var hasExpiry = hasStopped.withLock { _ in
      setClocks(.now)
      takeTurn()
      return machine.hasExpiryToPropose
    }
    while !isStopping {
      // Expired leases are revoked batch by batch, and inputs that wait are processed between two batches.
      mailbox.waitForElements(until: hasExpiry ? MonotonicTime(nanoseconds: 0) : nextTick)
      hasExpiry = hasStopped.withLock { hasStopped in
        mailbox.takeWaiting(into: &inputs)
        let now = MonotonicTime.now
        setClocks(now)
        for input in inputs { receive(input) }
        if now >= nextTick {
          // Time in which the thread did not run (in a paused process) counts as one tick, not as many: a
          // member that was away must hear from the others before it campaigns.
          noteLateness(now.nanoseconds(since: nextTick))
          machine.tick()
          transfers.followPreferred(machine)
          if driver.mustStop { callbacks.fatal.fail("\(StartError.removed)", isRemoval: true) }
          nextTick = now.advanced(byNanoseconds: tickNanoseconds)
        } else {
          machine.proposeExpiry()
        }
        takeTurn()
        hasStopped = isStopping
        return machine.hasExpiryToPropose
      }
    }
    driver.stop()
    transfers.endAll()
    logWriter.stop()
    flusher.stop()
  }

  /// Runs a turn on the calling thread, which is not the replica's. This is the only place that decides whether a turn
  /// runs inline: returns false, and does nothing, when another thread runs the replica or the turn would not be short.
  /// Writes go to the log writer's thread, as in every turn.
  func runHere() -> Bool {
    hasStopped.withLockIfAvailable { hasStopped in
      guard !hasStopped, machine.isQuiet else { return false }
      var inputs: [ReplicaThread.Input] = []
      mailbox.takeWaiting(into: &inputs) { $0.canRunInline }
      guard !inputs.isEmpty else { return false }
      setClocks(.now)
      for input in inputs { receive(input) }
      takeTurn(isInline: true)
      // Otherwise the replica's thread would sleep until the next tick.
      if machine.hasWorkForOwnThread { mailbox.post(.resume) }
      return true
    } ?? false
  }

  private func setClocks(_ now: MonotonicTime) {
    machine.now = now.nanoseconds
    machine.wallClock = .now
  }

  /// Reports a leader's tick that is more than a whole interval late, the bound that etcd uses.
  private func noteLateness(_ nanoseconds: UInt64) {
    guard nanoseconds > tickNanoseconds, machine.status.role == .leader, !machine.isAlone else {
      return
    }
    callbacks.noted(.lateHeartbeats(nanoseconds: nanoseconds))
    guard let suppressed = lateHeartbeats.admit() else { return }
    var fields: Logger.Metadata = [
      "heartbeat-interval": .duration(nanoseconds: tickNanoseconds),
      "expected-duration": .duration(nanoseconds: 2 * tickNanoseconds),
      "exceeded-duration": .duration(nanoseconds: nanoseconds - tickNanoseconds),
    ]
    fields.addSuppressedCount(suppressed)
    logger.log(.lateHeartbeats, fields)
  }

  private func receive(_ input: ReplicaThread.Input) {
    switch input {
    case .proposals(let block, let name):
      proposalLimiter.left(block.count)
      machine.receive(proposals: block, named: name)
    case .ownProposals(let block):
      machine.receive(proposals: block, isUrgent: true)
    case .membership(let block, let name):
      machine.receive(membership: block, named: name)
    case .promotion(let learner, let completion):
      do throws(RequestError) {
        try machine.proposePromotion(of: learner)
        completion(nil)
      } catch {
        completion(error)
      }
    case .agreedVersion(let version):
      machine.agreedVersion = version
    case .read(let context):
      machine.requestRead(context)
    case .whenUpToDate(let body):
      if machine.isBroken { body(false) } else { driver.whenUpToDate(body) }
    case .whenLeaderIsConfirmed(let body):
      if machine.isBroken { body(false) } else { driver.whenLeaderIsConfirmed(body) }
    case .transferLeadership(let target, let patience, let body):
      transfers.begin(machine, to: target, patienceNanoseconds: patience, body)
    case .log(let report):
      receive(report)
    case .flusher(let report):
      receive(report)
    case .peerMessages(let messages, let bytes):
      for message in messages { receive(message) }
      callbacks.tookMessages(bytes)
    case .unreachable(let peer):
      machine.peerUnreachable(peer)
    case .connected(let peer):
      machine.peerConnected(peer)
    case .offered(let peer, let level):
      machine.peer(peer, offers: level)
    case .priority(let peer, let priority):
      machine.peer(peer, hasPriority: priority)
    case .down(let peer):
      if machine.peerIsDown(peer) { noteFailover(from: peer) }
    case .distant(let peer, let near):
      if let target = machine.peerIsDistant(peer, near: near) { transfers.followNearer(target) }
    case .lagging(let isLagging):
      machine.isLagging = isLagging
    case .snapshotSent(let peer, let isDelivered):
      machine.reportSnapshot(peer, success: isDelivered)
    case .snapshot(let snapshot, let message, let completion):
      let isTaken = (try? machine.receive(snapshot, by: message)) ?? false
      if isTaken { callbacks.noted(.snapshotTaken) }
      completion(isTaken)
    case .call(let call):
      call.answer(by: machine)
    case .flushAll(let completion):
      driver.whenFlushed(completion)
    case .finish(let completion):
      driver.finish(completion)
    case .resume:
      break
    case .stop:
      isStopping = true
    }
  }

  private func receive(_ message: RaftMessage) {
    let from = message.from
    do throws(RaftError) {
      try machine.receive(message)
    } catch {
      guard let suppressed = refusedMessages.admit() else { return }
      var fields: Logger.Metadata = ["peer": "\(from)", "cause": "\(error)"]
      fields.addSuppressedCount(suppressed)
      logger.warning("rejected a message from a peer", metadata: fields)
    }
  }

  private func receive(_ report: LogWriter.Report) {
    switch report {
    case .persisted(let sequence):
      machine.persisted(through: sequence)
    case .stalled(let error):
      logger.error(
        "the log cannot be written: no write is acknowledged until it recovers",
        metadata: ["cause": "\(error)"]
      )
      machine.logFailed(isDiskFull: error.isDiskFull)
    case .recovered:
      machine.logRecovered()
      logger.notice("the log can be written again")
    case .lacksRoom(let lacksRoom):
      logLacksRoom = lacksRoom
      noteDiskFull()
    case .slow(let nanoseconds):
      logger.log(
        .slowSync,
        [
          "took": .duration(nanoseconds: nanoseconds),
          "expected-duration": .duration(nanoseconds: LogWriter.slowSyncNanoseconds),
        ]
      )
    }
  }

  private func receive(_ report: StoreQueue.Report) {
    driver.receive(report)
    if case .flushFailed(let error) = report, let damage = Damage(error) {
      status.integrity.report(damage)
    }
    if case .lacksRoom(let lacksRoom) = report {
      storeLacksRoom = lacksRoom
      noteDiskFull()
    }
  }

  /// Reports a full disk, so that nothing more is added while there is still space for deletes and
  /// compactions. In a cluster, the others' disks may have space, and this member continues to
  /// apply the entries that they commit.
  private func noteDiskFull() {
    let isFull = logLacksRoom || storeLacksRoom
    guard isFull != isDiskFull else { return }
    isDiskFull = isFull
    if isFull {
      callbacks.noted(.lacksRoom)
      logger.error(
        "no space left on device: writes that add data are rejected until space is freed"
      )
    } else {
      logger.notice("disk space is available again")
    }
    callbacks.noted(.diskFull(isFull && machine.isAlone))
  }

  private func noteFailover(from leader: MemberID) {
    logger.warning(
      "the leader's connections are closed and its peer port refuses new ones; starting an election",
      metadata: ["remote-peer-id": "\(leader)"]
    )
  }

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
    callbacks.noted(.snapshotInstalled)
    callbacks.installed()
  }

  private func takeTurn(isInline: Bool = false) {
    driver.takeTurn(self, isInline: isInline)
    transfers.notifyFinished(machine)
  }

  /// Called often while a long entry is applied. Keeps the peers from electing another leader meanwhile.
  private func sendDuringApply() {
    let now = MonotonicTime.now
    let isHeartbeatDue = now >= nextKeepAlive
    if isHeartbeatDue { nextKeepAlive = now.advanced(byNanoseconds: tickNanoseconds) }
    let messages = machine.takeMessagesDuringApply(withKeepAlives: isHeartbeatDue)
    if !messages.isEmpty { send(messages) }
  }

  func publish(_ machine: ReplicaMachine) {
    if machine.tables.version != lastTables?.version {
      noteChanges(from: lastTables, to: machine.tables)
      lastTables = machine.tables
    }
    let new = machine.status
    guard new != lastStatus else { return }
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
    if new.members != old?.members { callbacks.members(new.members) }
    if let old { new.members.logChanges(since: old.members, at: memberID, to: logger) }
    for member in new.members.members where !member.isLearner && machine.status.role == .leader {
      if old?.members[member.id]?.isLearner == true { callbacks.noted(.learnerPromoted) }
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

extension ReplicaLoop: ReplicaEffects {
  func send(_ messages: [RaftMessage]) { callbacks.messages(messages) }
  func deliver(_ events: EventBlock) { callbacks.events(events) }
  func log(_ work: LogWork) { logWriter.post(work) }
  func flush(_ flush: ReplicaOutput.Flush) { flusher.post(.flush(flush)) }
  func compact() { flusher.post(.compact) }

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
    case .foundedAgain: callbacks.noted(.foundedAgain)
    default: callbacks.fatal.fail(failure.description)
    }
    driver.stop()
  }

  func noteRepairFinished() { callbacks.noted(.repairFinished) }

  func answerReads(ready: [UInt64], lost: [UInt64]) {
    callbacks.reads(ready, lost)
  }

  func answer(_ loop: Int, _ answers: ByteBlock) { callbacks.answers(loop, answers) }

  func endProposals(notDone: [ProposalBlockName], unknown: [ProposalBlockName]) {
    callbacks.proposals(notDone, unknown)
  }
}

extension Role {
  /// The role's name in etcd's log.
  fileprivate var text: String { self == .preCandidate ? "pre-candidate" : "\(self)" }
}
