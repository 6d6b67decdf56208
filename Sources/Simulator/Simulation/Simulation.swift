import MartletBase
package import MartletInjection
import MartletLog
import MartletMembership
import MartletRaft
import MartletReplica

/// A cluster, its clients, and everything that can go wrong with them, in virtual time. A run depends only on
/// its seed.
///
/// A run has two phases. In the first there are faults, and no rule may be broken. In the second all faults
/// have healed, and the cluster must answer requests and come to rest. Some runs then add a `SettlingPhase`.
package final class Simulation {
  package let seed: UInt64
  /// The bug for which the cluster and its faults are chosen. It is not injected in a control.
  let scenario: InjectedBug?
  /// Whether the run continues after an impossible state or message, so that the bug must violate a guarantee.
  let hasBug: Bool
  var random: SeededGenerator
  var queue = EventQueue()
  /// The virtual time, in nanoseconds. Comments call it true time, because the machines' clocks deviate from
  /// it.
  private(set) var now: UInt64 = 0
  package private(set) var trace: Trace
  package private(set) var counts = Counts()

  var thresholds: Thresholds
  let requests: RequestMaker
  let founding: MemberTable
  /// How many entries the log keeps for members that lag. A member that lacks more gets a snapshot.
  let catchUpEntriesMax: UInt64
  /// Whether leaders promote learners to voters by themselves.
  let promotesLearners: Bool
  /// Whether members refuse connections from members that they know to be removed.
  let refusesRemoved: Bool
  /// How many of the oracle's memberships `startJoiners` has handled.
  var membershipsSeen = 1
  /// Whether an operator changes the membership, and the numbers of the calls that asked for changes.
  var hasOperator = false
  var membershipCalls: [UInt64] = []
  /// The log index of the newest membership change that was acknowledged to a client.
  var acknowledgedMembership: UInt64 = 0
  var nodes: [SimulatedNode] = []
  var network: SimulatedNetwork
  let oracle: Oracle
  var clients: [SimulatedClient] = []
  var watchers: [WatcherClient] = []
  var history: [TimedOperation<KeyValueOperation>] = []
  /// The places in `history` of the calls that have had no response, by number.
  var unanswered: [UInt64: Int] = [:]
  /// Calls whose clients wait for a response, by number.
  var calls: [UInt64: Call] = [:]
  private var nextCall: UInt64 = 1
  private var nextToken: UInt64 = 1
  private var nextLease: Int64 = 100
  private var leaders: [UInt64: Int] = [:]
  /// The members that have sent a vote, by term and candidate.
  var votes: [Term: [MemberID: Set<MemberID>]] = [:]
  /// The highest term that has had a leader.
  private(set) var newestLeaderTerm = Term.zero
  var readIndexFloors = ReadIndexFloors()

  private var eventCount = 0

  /// Whether leaders are stopped gracefully one after another, and when that was last done.
  let hasRollingRestarts: Bool
  var lastRestart: UInt64 = 0

  /// How the members' files are damaged; nil when they are not repaired in this run.
  let damagePlan: DamagePlan?

  var mismatches: MismatchRecord

  /// Nil when revisions have no times in this run.
  let originPlan: OriginPlan?

  /// Nil when the cluster has no backup in this run.
  private(set) var backup: SimulatedBackup?

  /// Nil in runs without joins, settings, credentials and requests for the status.
  private(set) var administration: (changes: Administrator, status: StatusChecker)?

  let leadershipPlan: LeadershipPlan?
  /// When a leader has last handed over by priority, which also happens after the faults have ended.
  var lastPriorityTransfer: UInt64 = 0
  /// Nil until that phase begins.
  var settling: SettlingPhase?

  /// Whether faults are being injected.
  var isFaulty = true
  /// The time at which faults end.
  let healTime: UInt64
  /// The numbers of the machines whose members have answered a request since then.
  var provenNodes: Set<Int> = []

  package static let tickNanoseconds: UInt64 = 100_000_000
  /// The largest deviation of a clock's speed, in parts per thousand.
  static let skewPerMilleMax = 10
  /// How long after the end of the faults every member must have answered a request.
  static let progressNanosecondsMax: UInt64 = 60_000_000_000
  /// How long the cluster may take after that to come to rest.
  static let settleNanosecondsMax: UInt64 = 150_000_000_000
  /// The most events that a run may have.
  static let eventsMax = 400_000

  package init(
    seed: UInt64,
    broken: InjectedBug? = nil,
    isControl: Bool = false,
    traceEvents: Int = Trace.eventsDefault
  ) throws {
    trace = Trace(eventsMax: traceEvents)
    self.seed = seed
    scenario = broken
    hasBug = broken != nil && !isControl
    random = SeededGenerator(seed: seed)
    let thresholds = Thresholds(seed: seed, broken: broken)
    self.thresholds = thresholds
    requests = RequestMaker(keyCount: thresholds.keyCount)
    damagePlan = DamagePlan(seed: seed, broken: broken)
    mismatches = MismatchRecord(
      seed: seed,
      broken: broken,
      canRepair: damagePlan?.isImaginary == false
    )
    leadershipPlan = LeadershipPlan(seed: seed, broken: broken)
    originPlan = try OriginPlan(seed: seed, broken: broken)
    // A single member cannot be repaired.
    let count = [damagePlan == nil ? 1 : 2, 3, 3, 3, 3, 5][random.below(6)]
    let text = (0..<count).map { "m\($0)=http://m\($0):2380" }.joined(separator: ",")
    let cluster = try InitialCluster(text)
    founding = try MemberTable(founding: cluster, token: "simulation")
    network = SimulatedNetwork(count: count)
    oracle = try Oracle(founding: founding, skewPerMilleMax: UInt64(2 * Self.skewPerMilleMax))
    catchUpEntriesMax = [4, 16, 64, 100_000][random.below(4)]
    promotesLearners = random.oneIn(3)
    refusesRemoved = !random.oneIn(4) && broken != .removedVotes
    hasRollingRestarts = random.oneIn(4)
    healTime = UInt64(5 + random.below(20)) * 1_000_000_000
    counts[.members] = count
    for number in 0..<count {
      let id = founding.member(named: "m\(number)")?.id ?? .none
      nodes.append(SimulatedNode(number: number, id: id, isJoiner: false, &random))
    }
    backup = BackupPlan(seed: seed, broken: broken).map { SimulatedBackup($0, in: self) }
    if broken?.needsAdministration ?? random.oneIn(2) {
      administration = (Administrator(self), StatusChecker(self))
    }
  }

  /// The mode of automatic compaction. Half of the seeds have none, so that long histories occur too.
  var compactionMode: CompactionPolicy.Mode? {
    switch seed % 6 {
    case 3: .periodic(nanoseconds: 2_000_000_000)
    case 4: .revision(count: 20, checkNanoseconds: 1_000_000_000)
    case 5: .space(bytesMax: 8 << 10, retentionNanoseconds: 2_000_000_000)
    default: nil
    }
  }

  /// Runs the simulation. Throws a `Violation` when a rule is broken.
  package func run() throws {
    guard hasBug, let scenario else { return try runPhases() }
    try scenario.inject(during: runPhases)
  }

  private func runPhases() throws {
    defer { tearDown() }
    do {
      for node in nodes { try start(node) }
      makeClients()
      scheduleFault()
      if hasRollingRestarts { scheduleRestart() }
      if damagePlan != nil { scheduleDamage() }
      if mismatches.hasFaults { scheduleWrongData() }
      if leadershipPlan != nil { scheduleLeadershipFault() }
      if scenario == nil { scheduleSlowness() }
      if hasLastingDiskFault { scheduleLastingDiskFault() }
      backup?.scheduleFault()
      if backup?.plan.hasStandby == true { backup?.scheduleStandby() }
      administration?.changes.scheduleStep()
      administration?.status.scheduleSample()
      if administration != nil, hasOperator { scheduleJoin() }
      scheduleComparison()
      try run(until: healTime)
      try heal()
      if mismatches.hasFaults { scheduleOperator() }
      if damagePlan != nil { scheduleRescue() }
      try run(until: now + Self.progressNanosecondsMax) {
        self.lostMember == nil
          && self.memberNodes.allSatisfy { self.provenNodes.contains($0.number) }
      }
      if !isUnrepairable {
        try checkProgress()
        clients.removeAll()
        try run(until: now + Self.settleNanosecondsMax) {
          // A watcher may be between two connections when the last event occurs.
          self.isAtRest && self.watchers.allSatisfy(\.isCaughtUp)
        }
      }
      try checkEnd()
      counts[.events] = watchers.reduce(0) { $0 + $1.received }
      if let backup, !isUnrepairable {
        backup.beginFinalRestore()
        try run(until: now + Self.settleNanosecondsMax) { backup.restore == nil }
        guard backup.restore == nil else {
          throw Violation(.backupReport, "a restore does not end")
        }
      }
      if maySettle {
        eventCount = 0
        try checkLeadershipSettles()
      } else if mayFork {
        try fork()
      }
    } catch let violation as Violation {
      throw violation
    } catch {
      throw Violation(.unexpected, "\(error)")
    }
    counts[.virtualSeconds] = Int(now / 1_000_000_000)
    counts[.expiries] = oracle.expiries.count
    counts[.elections] = leaders.count
  }

  /// Breaks the reference cycles between machines, members and clients, which would never be freed otherwise.
  private func tearDown() {
    backup?.tearDown()
    calls.removeAll()
    clients.removeAll()
    for watcher in watchers { watcher.tearDown() }
    for node in nodes {
      node.deferred.removeAll()
      node.member?.tearDown()
      node.member = nil
    }
    queue = EventQueue()
  }

  /// Runs the scheduled events until `end`, or until `isDone` returns true; it is called after every 32
  /// events.
  func run(until end: UInt64, _ isDone: () -> Bool = { false }) throws {
    var count = 0
    while now < end {
      guard let next = queue.take() else { return }
      now = max(now, next.time)
      oracle.now = now
      try next.action()
      count += 1
      eventCount += 1
      if eventCount > Self.eventsMax {
        throw Violation(.progress, "\(eventCount) events: the run appears to be in an endless loop")
      }
      if count % 32 == 0, isDone() { return }
    }
  }

  func later(_ nanoseconds: UInt64, _ body: @escaping EventQueue.Action) {
    queue.add(at: now + nanoseconds, body)
  }

  /// Takes the result of a state machine's `findFault`.
  @inline(__always)
  func check(_ fault: String?, at node: SimulatedNode) {
    if let fault, !hasBug { fail(.internalState, "\(node.name): \(fault)") }
  }

  /// Reports a violation from a task or a thread, which cannot throw it.
  func fail(_ invariant: Invariant, _ text: String) {
    later(0) { throw Violation(invariant, text) }
  }

  func note(
    _ kind: StaticString,
    _ node: SimulatedNode?,
    _ first: UInt64 = 0,
    _ second: UInt64 = 0,
    to target: SimulatedNode? = nil,
    isWorthKeeping: Bool = true
  ) {
    trace.note(
      .init(
        time: now,
        node: node?.number ?? -1,
        target: target?.number,
        kind: kind,
        first: first,
        second: second,
        isWorthKeeping: isWorthKeeping
      )
    )
  }

  func takeToken() -> UInt64 {
    nextToken += 1
    return nextToken
  }

  func takeCall() -> UInt64 {
    nextCall += 1
    return nextCall
  }

  func takeLease() -> Int64 {
    nextLease += 1
    return nextLease
  }

  func count(_ counter: Counter, _ amount: Int = 1) { counts[counter] += amount }

  /// The member of a random machine, if it serves clients.
  func randomMember() -> SimulatedMember? {
    nodes[random.below(nodes.count)].member.flatMap { $0.isServing ? $0 : nil }
  }

  /// Checks that a term has only one leader, which a majority of `voters` has elected.
  func noteRole(_ status: ReplicaStatus, of node: SimulatedNode, voters: [MemberID]) throws {
    guard status.role == .leader else { return }
    let term = status.term.rawValue
    if let known = leaders[term] {
      guard known == node.number else {
        throw Violation(.oneLeader, "m\(known) and m\(node.number) lead term \(term)")
      }
    } else {
      let supporters: Set<MemberID> = votes[status.term]?[node.id] ?? []
      guard voters.count(where: { $0 == node.id || supporters.contains($0) }) > voters.count / 2
      else {
        throw Violation(
          .oneLeader,
          "\(node.name) leads term \(term) without a majority of \(voters)"
        )
      }
      leaders[term] = node.number
      newestLeaderTerm = max(newestLeaderTerm, status.term)
      note("leads", node, term, status.lastIndex.rawValue)
    }
  }

  var leader: SimulatedNode? {
    var newest: (node: SimulatedNode?, term: Term) = (nil, .zero)
    for node in nodes {
      guard let machine = node.member?.machine, machine.status.role == .leader,
        machine.status.term > newest.term
      else { continue }
      newest = (node, machine.status.term)
    }
    return newest.node
  }
}
