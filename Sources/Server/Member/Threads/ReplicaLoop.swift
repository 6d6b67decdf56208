import CoreMetrics
import Logging
import MartletBase
import MartletEvents
import MartletLog
import MartletMVCC
import MartletPeer
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStorage
import MartletTelemetry
import MartletThreads
import Synchronization

/// Runs the replica's turns, on its own thread (`run`) or inline on a thread that delivers an input
/// (`runHere`). Their output goes to `MemberEffects`, and that for clients to `results`.
final class ReplicaLoop: @unchecked Sendable {
  private let mailbox: Mailbox<ReplicaThread.Input>
  let results: any ReplicaResults
  /// Whether the replica has stopped. The thread that holds this lock runs the replica. The lock
  /// also guards all properties below.
  private let hasStopped = Mutex(false)

  private let driver: ReplicaDriver
  private var machine: ReplicaMachine { driver.machine }
  private let effects: MemberEffects
  private let tickNanoseconds: UInt64
  private let proposalLimiter: ProposalLimiter
  private var logger: Logger { effects.logger }
  private var transfers: TransferWaiters
  /// The inputs of the current turn. The array and that of the mailbox exchange their memory, so a turn allocates none.
  private var inputs: [ReplicaThread.Input] = []
  private var isStopping = false
  /// When `sendDuringApply` may next send heartbeats.
  private var nextKeepAlive = MonotonicTime(nanoseconds: 0)
  private let refusedMessages = LogRateLimiter(burst: 5, perSecond: 1)
  private let lateHeartbeats = LogRateLimiter(burst: 5, perSecond: 1)

  init(
    _ mailbox: Mailbox<ReplicaThread.Input>,
    _ effects: MemberEffects,
    results: any ReplicaResults,
    tickNanoseconds: UInt64,
    proposalLimiter: ProposalLimiter
  ) {
    self.mailbox = mailbox
    self.effects = effects
    self.results = results
    self.tickNanoseconds = tickNanoseconds
    self.proposalLimiter = proposalLimiter
    driver = effects.driver
    transfers = TransferWaiters(memberID: effects.memberID, logger: effects.logger)
    machine.whileApplying = { [unowned self] in sendDuringApply() }
  }

  /// The body of the replica's thread.
  func run() {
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
        receiveInputs()
        if now >= nextTick {
          // Time in which the thread did not run (in a paused process) counts as one tick, not as many: a
          // member that was away must hear from the others before it campaigns.
          noteLateness(now.nanoseconds(since: nextTick))
          transfers.follow(machine.tick())
          if driver.mustStop { effects.fatal.fail("\(StartError.removed)", isRemoval: true) }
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
    effects.logWriter.stop()
    effects.flusher.stop()
  }

  /// Runs a turn on the calling thread, which is not the replica's. This is the only place that decides whether a turn
  /// runs inline: returns false, and does nothing, when another thread runs the replica or the turn would not be short.
  /// Writes go to the log writer's thread, as in every turn.
  func runHere() -> Bool {
    hasStopped.withLockIfAvailable { hasStopped in
      guard !hasStopped, machine.isQuiet else { return false }
      mailbox.takeWaiting(into: &inputs) { $0.canRunInline }
      guard !inputs.isEmpty else { return false }
      setClocks(.now)
      receiveInputs()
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
    effects.metrics.heartbeatSendFailures.increment()
    guard let suppressed = lateHeartbeats.admit() else { return }
    var fields: Logger.Metadata = [
      "heartbeat-interval": .duration(nanoseconds: tickNanoseconds),
      "expected-duration": .duration(nanoseconds: 2 * tickNanoseconds),
      "exceeded-duration": .duration(nanoseconds: nanoseconds - tickNanoseconds),
    ]
    fields.addSuppressedCount(suppressed)
    logger.log(.lateHeartbeats, fields)
  }

  private func receiveInputs() {
    for input in inputs { receive(input) }
    inputs.removeAll(keepingCapacity: true)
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
    case .leadership(let event):
      transfers.follow(machine.reviewLeadership(event))
    case .transferLeadership(let event, let patience, let body):
      transfers.begin(machine, for: event, patienceNanoseconds: patience, body)
    case .log(let report):
      receive(report)
    case .flusher(let report):
      receive(report)
    case .peerMessages(let messages, let bytes):
      for message in messages { receive(message) }
      effects.peers.took(bytes: bytes)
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
    case .lagging(let isLagging):
      machine.isLagging = isLagging
    case .snapshotSent(let peer, let isDelivered):
      machine.reportSnapshot(peer, success: isDelivered)
    case .snapshot(let snapshot, let message, let completion):
      let isTaken = (try? machine.receive(snapshot, by: message)) ?? false
      if isTaken { effects.metrics.snapshotsBeingApplied.set(1) }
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
      effects.note(logLacksRoom: lacksRoom)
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
      effects.status.integrity.report(damage)
    }
    if case .lacksRoom(let lacksRoom) = report { effects.note(storeLacksRoom: lacksRoom) }
  }

  private func noteFailover(from leader: MemberID) {
    logger.warning(
      "the leader's connections are closed and its peer port refuses new ones; starting an election",
      metadata: ["remote-peer-id": "\(leader)"]
    )
  }

  private func takeTurn(isInline: Bool = false) {
    driver.takeTurn(effects, results: results, isInline: isInline)
    transfers.notifyFinished(machine)
  }

  /// Called often while a long entry is applied. Keeps the peers from electing another leader meanwhile.
  private func sendDuringApply() {
    let now = MonotonicTime.now
    let isHeartbeatDue = now >= nextKeepAlive
    if isHeartbeatDue { nextKeepAlive = now.advanced(byNanoseconds: tickNanoseconds) }
    let messages = machine.takeMessagesDuringApply(withKeepAlives: isHeartbeatDue)
    if !messages.isEmpty { effects.send(messages) }
  }
}
