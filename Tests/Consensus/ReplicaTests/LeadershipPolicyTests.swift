import MartletBase
import MartletRaft
import MartletReplica
import Testing

private let own = MemberID(1)
private let second = MemberID(2)
private let third = MemberID(3)

/// The leader of three healthy voters, of which `second` has the more complete log. An election timeout is 10 ticks, and every transfer
/// fails after that time.
private struct Leader {
  var policy: LeadershipPolicy
  var facts = LeadershipFacts()
  private var transferTick: UInt64 = 0

  init(priorities: [Int] = [0, 0, 0]) {
    policy = LeadershipPolicy(memberID: own, priority: priorities[0], electionTimeoutTicks: 10)
    policy.note(priority: priorities[1], of: second)
    policy.note(priority: priorities[2], of: third)
    policy.note(leader: own, tick: 0)
    facts.role = .leader
    facts.term = Term(2)
    facts.voters = [own, second, third].map { LeadershipFacts.Voter($0) }
    facts.voters[1].match = LogIndex(1)
  }

  var declines: Bool { policy.declinesLeadership(facts) }

  mutating func decide(_ event: LeadershipEvent) -> LeadershipDecision {
    let decision: LeadershipDecision = policy.decide(event, facts)
    if let target = decision.transferee {
      facts.transferee = target
      transferTick = facts.tick
    } else if case .stepDown = decision {
      facts.role = .follower
    }
    return decision
  }

  /// Returns the decisions other than `.stay`, by tick.
  @discardableResult
  mutating func pass(ticks: Int) -> [UInt64: LeadershipDecision] {
    var decisions: [UInt64: LeadershipDecision] = [:]
    for _ in 0..<ticks {
      facts.tick += 1
      if facts.tick >= transferTick + 10 { facts.transferee = .none }
      for index in facts.voters.indices { facts.voters[index].heartbeatResponses += 1 }
      let decision: LeadershipDecision = decide(.tick)
      if decision != .stay { decisions[facts.tick] = decision }
    }
    return decisions
  }

  /// Reports that both peers are far from this member and near to each other.
  mutating func reportSlowLinks() -> LeadershipDecision {
    let first: LeadershipDecision = decide(.peerDistant(second, near: [third]))
    return first == .stay ? decide(.peerDistant(third, near: [second])) : first
  }
}

struct LeadershipPolicyTests {
  private static let events: [LeadershipEvent] = [
    .tick, .damageFound, .logFailed, .flushFailed, .requested(third), .stopping(isDamaged: false),
    .podLeaving(successors: [third]), .portUnreachable, .peerDistant(second, near: [third]),
  ]

  // MARK: Single causes

  @Test func aHealthyLeaderStays() {
    var leader = Leader()
    #expect(leader.pass(ticks: 1000).isEmpty)
    #expect(!leader.declines)
  }

  @Test func aDamagedLeaderNominatesItsSuccessor() {
    var leader = Leader()
    #expect(leader.decide(.damageFound) == .stepDown(.damage, nominee: second))
  }

  @Test(arguments: [Role.leader, .candidate, .preCandidate])
  func aFailedLogEndsALeadershipOrCandidacy(role: Role) {
    var leader = Leader()
    leader.facts.role = role
    #expect(leader.decide(.logFailed) == .stepDown(.logFailure))
  }

  @Test(arguments: [false, true], [false, true])
  func aFailedFlushMattersWithAFullBacklogAndPeers(hasFullBacklog: Bool, isAlone: Bool) {
    var leader = Leader()
    leader.facts.hasFullBacklog = hasFullBacklog
    leader.facts.isAlone = isAlone
    #expect(leader.pass(ticks: 100).isEmpty)
    let expected: LeadershipDecision = hasFullBacklog && !isAlone ? .stepDown(.fullBacklog) : .stay
    #expect(leader.decide(.flushFailed) == expected)
  }

  @Test func aHungDiskCausesOneTransferAndThenAStepDown() {
    var leader = Leader()
    leader.facts.isDiskHung = true
    #expect(
      leader.pass(ticks: 50) == [1: .transfer(to: second, .hungDisk), 12: .stepDown(.hungDisk)]
    )
    leader.facts.role = .preCandidate
    #expect(leader.decide(.tick) == .stepDown(.hungDisk))
  }

  @Test func aDiskThatRespondsAgainAvoidsTheStepDown() {
    var leader = Leader()
    leader.facts.isDiskHung = true
    leader.pass(ticks: 5)
    leader.facts.isDiskHung = false
    #expect(leader.pass(ticks: 50).isEmpty)
    leader.facts.isDiskHung = true
    #expect(leader.pass(ticks: 1) == [56: .transfer(to: third, .hungDisk)])
  }

  @Test func aLeaderWithAHungDiskStaysWhileTheOthersAreNoQuorum() {
    var leader = Leader()
    leader.facts.isDiskHung = true
    leader.facts.voters[2].isRecentlyActive = false
    #expect(leader.pass(ticks: 50).isEmpty)
  }

  @Test func anOperatorsRequestBeginsNoBackoff() {
    var leader = Leader()
    #expect(leader.decide(.requested(third)) == .transfer(to: third, .request))
    #expect(!leader.declines)
  }

  @Test(arguments: [false, true]) func aStopAttemptsFewTransfers(isDamaged: Bool) {
    var leader = Leader()
    let targets: [MemberID] = (0..<5).compactMap { _ in
      defer { leader.pass(ticks: 10) }
      return leader.decide(.stopping(isDamaged: isDamaged)).transferee
    }
    #expect(targets == (isDamaged ? [second] : [second, third, second]))
  }

  @Test func aPodLeavesOnlyForOneThatStays() {
    var leader = Leader()
    #expect(leader.decide(.podLeaving(successors: [])) == .stay)
    #expect(leader.decide(.podLeaving(successors: [third])) == .transfer(to: third, .pod))
  }

  @Test func aPodTriesEverySuccessor() {
    var leader = Leader()
    leader.facts.voters.append(LeadershipFacts.Voter(MemberID(4)))
    let ids: [MemberID] = [second, third, MemberID(4)]
    let targets: [MemberID] = ids.compactMap { _ in
      defer { leader.pass(ticks: 20) }
      return leader.decide(.podLeaving(successors: ids)).transferee
    }
    #expect(targets.sorted() == ids)
  }

  @Test func anUnreachablePortIgnoresTheBackoff() {
    var leader = Leader()
    #expect(leader.decide(.portUnreachable) == .transfer(to: second, .unreachablePort))
    leader.pass(ticks: 10)
    #expect(leader.decide(.portUnreachable) == .transfer(to: third, .unreachablePort))
  }

  @Test func aLaggingLeaderRetriesAfterTheBackoff() {
    var leader = Leader()
    leader.facts.isLagging = true
    let transfer = LeadershipDecision.transfer(to: second, .lag)
    #expect(leader.pass(ticks: 1000) == [1: transfer, 601: transfer])
  }

  @Test func slowLinksCountOnlyIfAnotherVoterHasFastOnes() {
    var leader = Leader()
    #expect(leader.decide(.peerDistant(second, near: [])) == .stay)
    #expect(leader.decide(.peerDistant(third, near: [])) == .stay)
    #expect(leader.reportSlowLinks() == .transfer(to: second, .slowLinks))
  }

  @Test func transfersByPriorityBackOff() {
    var leader = Leader(priorities: [1, 1, 2])
    let decisions: [UInt64: LeadershipDecision] = leader.pass(ticks: 500)
    #expect(decisions.keys.sorted() == [55, 115, 225, 435])
    #expect(decisions.values.allSatisfy { $0 == .transfer(to: third, .priority) })
    #expect(!leader.declines)
  }

  // MARK: Combinations

  @Test(arguments: events) func aFollowerHasNothingToGiveUp(event: LeadershipEvent) {
    var leader = Leader()
    leader.facts.role = .follower
    leader.facts.isDiskHung = true
    leader.facts.hasFullBacklog = true
    leader.facts.isLagging = true
    #expect(leader.decide(event) == .stay)
  }

  @Test func everyFaultDeclinesLeadership() {
    let faults: [WritableKeyPath<LeadershipFacts, Bool>] = [
      \.isCorrupt, \.isDiskHung, \.isDiskFull, \.hasFullBacklog, \.isLagging,
    ]
    for fault in faults {
      var leader = Leader()
      leader.facts[keyPath: fault] = true
      #expect(leader.declines)
    }
  }

  @Test func aHungDiskComesBeforeLagAndPriority() {
    var leader = Leader(priorities: [0, 0, 5])
    leader.pass(ticks: 54)
    leader.facts.isDiskHung = true
    leader.facts.isLagging = true
    #expect(
      leader.pass(ticks: 99) == [55: .transfer(to: third, .hungDisk), 66: .stepDown(.hungDisk)]
    )
  }

  @Test(arguments: [
    LeadershipEvent.stopping(isDamaged: false), .podLeaving(successors: [third]), .portUnreachable,
  ])
  func oneBackoffServesAllCauses(first: LeadershipEvent) {
    var leader = Leader()
    #expect(leader.decide(first) != .stay)
    leader.facts.isLagging = true
    #expect(leader.pass(ticks: 599).isEmpty)
    leader.facts.isLagging = false
    #expect(leader.reportSlowLinks() == .stay)
    #expect(leader.declines)
    leader.pass(ticks: 1)
    #expect(!leader.declines)
    #expect(leader.reportSlowLinks() != .stay)
  }

  @Test func onlyFailuresAndRequestsInterruptATransfer() {
    let interrupting: [LeadershipEvent] = Self.events.filter { event in
      var leader = Leader()
      leader.facts.transferee = second
      leader.facts.isLagging = true
      leader.facts.hasFullBacklog = true
      return leader.decide(event) != .stay
    }
    #expect(interrupting == Array(Self.events[1...6]))
  }

  @Test func anOperatorsChoiceOutweighsPriorityAndLinksButNotLag() {
    var leader = Leader(priorities: [0, 0, 5])
    leader.policy.noteChosen(for: leader.facts.term, tick: 0)
    #expect(leader.pass(ticks: 100).isEmpty)
    #expect(leader.reportSlowLinks() == .stay)
    leader.facts.isLagging = true
    #expect(leader.pass(ticks: 1) == [101: .transfer(to: third, .lag)])
  }

  @Test func aPriorityOutweighsLinks() {
    var leader = Leader(priorities: [5, 0, 4])
    #expect(leader.reportSlowLinks() == .stay)
  }

  /// Otherwise two members with faults could pass leadership back and forth although another one is healthy.
  @Test(arguments: [false, true]) func aVoterThatDeclinesIsTheLastResort(isOtherActive: Bool) {
    var leader = Leader()
    leader.facts.voters[1].isFitToLead = false
    leader.facts.voters[2].isRecentlyActive = isOtherActive
    #expect(leader.decide(.portUnreachable).transferee == (isOtherActive ? third : second))
  }
}
