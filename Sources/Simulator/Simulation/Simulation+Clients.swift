import MartletBase
import MartletLog
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage

// Requests of clients and their outcomes.
extension Simulation {
  /// A request whose client waits for the response.
  struct Call {
    var client: SimulatedClient
    var request: ClientRequest
    /// The life of the member that received the request; nil while the request is on its way.
    var member: SimulatedMember?
    /// The index of its operation in the history; nil when it is not checked there.
    var place: Int?
    /// The log index of the newest membership change that had been acknowledged when the request was sent.
    var membershipFloor: UInt64 = 0
  }

  private static let timeoutNanoseconds: UInt64 = 3_000_000_000

  var hasLimits: Bool { scenario == nil && seed % 5 == 3 }

  func makeClients() {
    let count = 2 + random.below(4)
    for number in 0..<count {
      switch random.below(5) {
      case 0: clients.append(SimulatedLeaseClient(number: number))
      case 1: clients.append(SimulatedLockClient(number: number))
      default: clients.append(RandomClient(number: number))
      }
    }
    // There is always a client that makes random requests.
    clients.append(RandomClient(number: count))
    if hasRollingRestarts { clients.append(SimulatedLeaseClient(number: count + 2)) }
    hasOperator = !random.oneIn(3) || leadershipPlan?.hasReadReplicas == true
    if hasOperator { clients.append(OperatorClient(number: count + 1)) }
    if hasLimits { clients.append(LimitClient(number: count + 3)) }
    for client in clients { scheduleNext(client) }
    for _ in 0..<1 + random.below(3) {
      let watcher = WatcherClient(self)
      watchers.append(watcher)
      scheduleStep(watcher)
    }
  }

  private func scheduleNext(_ client: SimulatedClient) {
    later(UInt64(1 + random.below(client.pauseMillisecondsMax)) * 1_000_000) { [unowned self] in
      guard clients.contains(where: { $0 === client }) else { return }
      try issue(client)
    }
  }

  private func scheduleStep(_ watcher: WatcherClient) {
    later(UInt64(100 + random.below(900)) * 1_000_000) { [unowned self] in
      guard watchers.contains(where: { $0 === watcher }) else { return }
      try watcher.step()
      scheduleStep(watcher)
    }
  }

  var linkDelay: UInt64 { UInt64(50 + random.below(1000)) * 1000 }

  private func issue(_ client: SimulatedClient) throws {
    let request = client.next(self)
    // Machines that have left for good or have never started are not asked.
    let there = nodes.filter { !$0.isRetired && ($0.lives > 0 || !$0.isJoiner) }
    guard let node = client.target(request, self) ?? there.randomElement(using: &random) else {
      return scheduleNext(client)
    }
    try issue(request, client, to: node)
  }

  func issue(_ request: ClientRequest, _ client: SimulatedClient, to node: SimulatedNode) throws {
    let number = takeCall()
    var call = Call(client: client, request: request)
    if let operation = Self.operation(of: request) {
      call.place = history.count
      unanswered[number] = history.count
      history.append(TimedOperation(operation, call: now, end: .max))
    }
    call.membershipFloor = acknowledgedMembership
    if case .membership = request { membershipCalls.append(number) }
    calls[number] = call
    note("asks", node, number, UInt64(client.number))
    later(linkDelay) { [unowned self] in try arrive(number, at: node) }
    later(Self.timeoutNanoseconds) { [unowned self] in try finish(number, .unknown) }
  }

  private static func operation(of request: ClientRequest) -> KeyValueOperation? {
    switch request {
    case .proposal(_, _, let known?): KeyValueOperation(request: known)
    case .range(let range, isSerializable: false) where range.revision == 0:
      KeyValueOperation(request: .range(range))
    default: nil
    }
  }

  private func arrive(_ number: UInt64, at node: SimulatedNode) throws {
    guard calls[number] != nil else { return }
    guard let member = node.member else { return try finish(number, .refused) }
    calls[number]?.member = member
    try member.input { [unowned self] member in
      guard let call = calls[number] else { return }
      guard member.isServing else { return try finish(number, .refused) }
      if member.progress.isLagging {
        guard case .range(_, isSerializable: true) = call.request else {
          return try finish(number, .refused)
        }
      }
      switch call.request {
      case .proposal(let operation, let request, _):
        member.propose(operation, request, call: number)
      case .range(let range, let isSerializable):
        if isSerializable { return try read(number, range, member) }
        try member.whenLinearizable { [unowned self, unowned member] in
          try read(number, range, member)
        }
      case .membership(let change):
        var batch = ProposalBatch(epoch: member.epoch, capacity: 64)
        batch.append(change, handle: RequestHandle(loop: 0, call: number))
        member.propose(batch.take(), nil, call: number)
      case .memberList:
        try member.whenLinearizable { [unowned self, unowned member] in
          try listMembers(number, member)
        }
      }
    }
  }

  // MARK: Answers

  /// Handles a member's answer to a proposal, whether or not the client still waits for it.
  func answered(
    _ number: UInt64,
    _ answer: ReplyQueue.Answer,
    by member: SimulatedMember
  ) throws {
    guard let known = oracle.outcomes[number] else {
      guard case .failure(let error) = answer, mayRefuse(number, error)
      else { throw Violation(.answer, "call \(number) has a response but is not applied") }
      if error == .tooManyRequests { count(.overloadRejections) }
      if error == .diskFull { count(.diskFullRejections) }
      try oracle.noteRefused(number)
      return reply(number, .refused)
    }
    // Without the request, the response cannot be interpreted.
    guard let call = calls[number] else { return }
    let seen: Oracle.Outcome
    switch call.request {
    case .proposal(let operation, _, _):
      seen = try Oracle.Outcome(answer) { try AnswerReader.bare($0, operation, of: member.node.id) }
    case .membership(let change):
      seen = try Oracle.Outcome(answer) { try AnswerReader.memberList($0, after: change.kind) }
      acknowledgedMembership = max(acknowledgedMembership, known.index)
    default: return
    }
    guard seen == known.outcome else {
      throw Violation(.answer, "call \(number), \(call.request) at \(known.index): wrong response")
    }
    if random.oneIn(24) { try checkDurable(known.index) }
    if let place = call.place { history[place].operation.revision = known.revision }
    reply(number, .outcome(known.outcome))
  }

  /// Whether a call may be refused with this error before it is in the log.
  private func mayRefuse(_ number: UInt64, _ error: RequestError) -> Bool {
    if error == .noLeader || error == .tooManyRequests || error == .diskFull { return true }
    guard case .membership = calls[number]?.request else { return calls[number] == nil }
    return error == .notLeader || error == .learnerNotReady || error == .notEnoughStarted
      || error == .memberNotFound || error == .readReplicaNotPromotable
  }

  /// Sends a response to its client.
  func reply(_ number: UInt64, _ answer: ClientAnswer) {
    later(linkDelay) { [unowned self] in try finish(number, answer) }
  }

  /// Ends a call: the client receives the response or gives up.
  func finish(_ number: UInt64, _ answer: ClientAnswer) throws {
    guard let call = calls.removeValue(forKey: number) else { return }
    switch answer {
    case .outcome(let outcome):
      count(.answers)
      note("answered", call.member?.node, number)
      complete(number, with: outcome)
      if let node = call.member?.node, outcome != .failure(.corrupt) {
        provenNodes.insert(node.number)
        if oracle.membership[node.id]?.isReadReplica == true { count(.readReplicaAnswers) }
      }
    case .refused:
      count(.refused)
      complete(number, with: nil)
    case .unknown:
      count(.unknown)
      note("unknown", call.member?.node, number)
    }
    try call.client.receive(answer, self)
    scheduleNext(call.client)
  }

  /// Ends a call's operation in the history. Without an outcome, it never took effect.
  func complete(_ number: UInt64, with outcome: Oracle.Outcome?) {
    guard let place = unanswered.removeValue(forKey: number) else { return }
    let request = history[place].operation.request
    history[place].operation.outcome = outcome.flatMap { KeyValueModel.comparable($0, request) }
    history[place].end = now
    if let index = oracle.outcomes[number]?.index { history[place].operation.index = index }
  }

  // MARK: Reads

  private func read(
    _ number: UInt64,
    _ range: Etcdserverpb.RangeRequest,
    _ member: SimulatedMember
  ) throws {
    count(.reads)
    guard let outcome = try checkedOutcome(of: range, at: member) else {
      return reply(number, .refused)
    }
    if let place = calls[number]?.place {
      history[place].operation.revision = member.store.currentRevision.rawValue
      history[place].operation.index = member.machine.status.applied.rawValue
    }
    reply(number, .outcome(outcome))
  }

  /// Reads a range and compares it with the model. Nil if the member's store is damaged.
  func checkedOutcome(
    of range: Etcdserverpb.RangeRequest,
    at member: SimulatedMember
  ) throws -> Oracle.Outcome? {
    let outcome = try member.store.outcome(of: range, reader: member.reader)
    if case .failure = outcome, member.store.damage.error != nil { return nil }
    let revision = member.store.currentRevision.rawValue
    let expected: Oracle.Outcome
    if range.revision > revision {
      expected = .failure(.futureRevision)
    } else if range.revision > 0, range.revision < member.oldestRevision(of: range) {
      expected = .failure(.compacted)
    } else {
      expected = .message(oracle.model.range(range, header: revision).encoded())
    }
    guard outcome == expected else {
      throw Violation(.equalState, "m\(member.node.number): a range at \(revision) is wrong")
    }
    return outcome
  }
}
