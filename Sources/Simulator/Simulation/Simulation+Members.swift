import MartletBase
import MartletLog
import MartletMVCC
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletSimulatedDisks
import MartletStartRules

// The starting and stopping of machines, and the messages between them.
extension Simulation {
  /// Starts a machine's member. It must refuse to start from damaged files, and otherwise only if its disk
  /// fails.
  func start(_ node: SimulatedNode) throws {
    guard node.member == nil, !node.isRetired else { return }
    guard try changeDirectory(of: node, { try $0.complete() }) else {
      return later(milliseconds(1, 100)) { [unowned self] in try start(node) }
    }
    guard case .open(let plan) = try? nextStep(of: node) else {
      if oracle.membership.removed.contains(node.id) { return retire(node) }
      return later(200_000_000) { [unowned self] in try start(node) }
    }
    node.lives += 1
    let member: SimulatedMember
    do {
      member = try SimulatedMember(self, node, plan, seed: random.next())
    } catch Recovery.Failure.removed {
      return retire(node)
    } catch let error where damagePlan != nil && Self.isDamage(error) {
      return try repairAtStart(node, error)
    } catch let error as Recovery.Failure {
      throw Violation(.replay, "\(node.name) does not start: \(error)")
    } catch let error as LogError {
      return try startFailed(node, error)
    }
    if !node.isStandby { try checkSuccession(by: member) }
    node.member = member
    note("starts", node, UInt64(node.lives), member.restoredIndex.rawValue)
    if !node.hasSecondHistory { try checkRestoredState(of: member) }
    if let flipped = node.flipped {
      guard member.queue.log.lastIndex >= flipped.last else {
        throw Violation(
          .damage,
          "m\(node.number) starts from a damaged log, cut off at \(member.queue.log.lastIndex) of "
            + "\(flipped.last)"
        )
      }
      node.flipped = nil
    }
    if node.damage.contains(.log) { try checkStartFromDamagedLog(member) }
    try backup?.start(member)
    if !node.isStandby { greetPeers(of: node) }
    try member.input { $0.tick() }
  }

  private func checkRestoredState(of member: SimulatedMember) throws(Violation) {
    let name = member.node.name
    let index = member.restoredIndex.rawValue
    guard index <= oracle.applied else {
      throw Violation(.replay, "\(name) has applied \(index), beyond \(oracle.applied)")
    }
    guard member.store.stateHash == oracle.hashes[Int(index)],
      member.store.currentRevision.rawValue == oracle.revisions[Int(index)]
    else { throw Violation(.replay, "\(name) starts with a wrong state for index \(index)") }
  }

  func openLog(
    in files: SimulatedFileSystem,
    of node: SimulatedNode
  ) throws(LogError) -> (log: SegmentedLog<SimulatedFileSystem>, recovered: RecoveredLog) {
    try SegmentedLog.open(
      directory: node.logPath,
      files: files,
      configuration: thresholds.log,
      metadata: LogMetadata(clusterID: founding.clusterID, memberID: node.id)
    )
  }

  private func startFailed(_ node: SimulatedNode, _ error: LogError) throws {
    count(.refusedStarts)
    note("refuses to start", node)
    switch error {
    case .damaged:
      guard let flipped = node.flipped else {
        throw Violation(.damage, "m\(node.number) does not start: \(error)")
      }
      // This run has no repairs, so the bit is flipped back.
      node.flipped = nil
      node.files.flip(bit: flipped.bit, of: flipped.path, at: flipped.offset)
    case .diskFull, .failed:
      guard node.hasDiskFault else {
        throw Violation(.unexpected, "m\(node.number) does not start: \(error)")
      }
      node.files.limit(bytes: nil)
      node.hasDiskFault = false
    default:
      throw Violation(.unexpected, "m\(node.number) does not start: \(error)")
    }
    later(500_000_000) { [unowned self] in try start(node) }
  }

  /// Stops a member, because its machine loses power or only its process is killed, and starts it again
  /// later.
  func stop(_ node: SimulatedNode, isPowerLost: Bool, restartAfter nanoseconds: UInt64) {
    guard let member = node.member else { return }
    count(.crashes)
    note(isPowerLost ? "loses power" : "is killed", node, member.machine.status.applied.rawValue)
    end(node, isPowerLost: isPowerLost)
    later(nanoseconds) { [unowned self] in try start(node) }
  }

  /// Ends the current life of a machine's member. The outcome of its pending calls remains unknown to their
  /// clients.
  func end(_ node: SimulatedNode, isPowerLost: Bool) {
    let member = node.member
    node.member = nil
    node.isPaused = false
    node.deferred.removeAll()
    if isPowerLost { node.files.crash() } else { node.files.restart() }
    guard let member else { return }
    member.tearDown()
    if !isPowerLost, !node.isStandby { closePort(of: node) }
    for (call, waiting) in calls.sorted(by: { $0.key < $1.key }) where waiting.member === member {
      later(UInt64(1 + random.below(5)) * 1_000_000) { [unowned self] in
        try finish(call, .unknown)
      }
    }
  }

  func crashLater(_ node: SimulatedNode) {
    let member = node.member
    later(1_000_000) { [unowned self] in
      guard node.member === member else { return }
      stop(node, isPowerLost: true, restartAfter: 100_000_000)
    }
  }

  func pause(_ node: SimulatedNode, _ nanoseconds: UInt64) {
    guard let member = node.member, !node.isPaused else { return }
    note("pauses", node, nanoseconds / 1_000_000)
    node.isPaused = true
    later(nanoseconds) { [unowned self] in
      guard node.member === member, node.isPaused else { return }
      try resume(node)
    }
  }

  func resume(_ node: SimulatedNode) throws {
    note("resumes", node, UInt64(node.deferred.count))
    node.isPaused = false
    let deferred = node.deferred
    node.deferred = []
    for action in deferred { try action() }
  }

  // MARK: Messages

  func send(_ sent: RaftMessage, from sender: SimulatedMember) throws {
    let from = sender.node
    var message = sent
    if sent.kind == .voteResp, !sent.reject {
      votes[sent.term, default: [:]][sent.to, default: []].insert(from.id)
    }
    if from.damage.contains(.olderCopy) { return }
    if message.kind == .readIndex { noteReadRequest(&message) }
    if message.kind == .readIndexResp { try readIndexFloors.check(message) }
    guard let to = sender.dial(message.to) else { return count(.unaddressed) }
    count(.messages)
    note(
      message.kind.traceName,
      from,
      message.term.rawValue,
      message.index.rawValue,
      to: to,
      isWorthKeeping: message.kind != .heartbeat && message.kind != .heartbeatResp
    )
    let delays = network.delays(from: from.number, to: to.number, &random)
    let urls = sender.announcedURLs
    if delays.isEmpty { count(.lostMessages) }
    let stream = network.stream(from: from.number, to: to.number)
    for delay in delays {
      later(delay) { [self, message] in
        guard network.stream(from: from.number, to: to.number) == stream else {
          return count(.lostMessages)
        }
        try deliver(message, announcing: urls, of: from.id, to: to)
      }
    }
    if from.crashesAfterVote, message.kind == .voteResp, !message.reject {
      from.crashesAfterVote = false
      later(1000) { [unowned self] in
        guard from.member === sender else { return }
        stop(from, isPowerLost: true, restartAfter: 2_000_000)
      }
    }
  }

  private func deliver(
    _ message: RaftMessage,
    announcing urls: [ServerURL],
    of sender: MemberID,
    to node: SimulatedNode
  ) throws {
    guard let member = node.member else { return }
    // The connections of removed members are refused.
    if refusesRemoved, member.machine.members.isRemoved(message.from) {
      return
    }
    try member.input { [self] member in
      if node.damage.contains(.olderCopy) { return member.receiveWithOlderCopy(message) }
      member.learn(urls, of: sender)
      if let index = message.senderApplied { member.progress.note(applied: index, by: sender) }
      if let peer = nodes.first(where: { $0.id == sender }) { member.notePriority(of: peer) }
      // The other runs stay at the minimum level, as during an upgrade.
      if hasLimits { member.machine.peer(sender, offers: .supported) }
      do throws(RaftError) {
        try member.machine.receive(message)
      } catch {
        note("refuses a message", node, UInt64(message.kind.rawValue), message.index.rawValue)
        guard !hasBug, !node.hasSecondHistory else { return }
        throw Violation(
          .unexpected,
          "m\(node.number) refuses \(message.kind) of \(message.from): \(error)"
        )
      }
    }
  }

}

extension RaftMessage.Kind {
  fileprivate var traceName: StaticString {
    switch self {
    case .propose: "propose"
    case .app: "app"
    case .appResp: "appResp"
    case .vote: "vote"
    case .voteResp: "voteResp"
    case .snapshot: "snapshot"
    case .heartbeat: "heartbeat"
    case .heartbeatResp: "heartbeatResp"
    case .timeoutNow: "timeoutNow"
    case .readIndex: "readIndex"
    case .readIndexResp: "readIndexResp"
    case .preVote: "preVote"
    case .preVoteResp: "preVoteResp"
    }
  }
}
