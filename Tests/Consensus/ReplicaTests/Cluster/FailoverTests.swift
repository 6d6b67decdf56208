import MartletBase
import MartletRaft
import MartletReplica
import Testing

extension DirectCluster {
  /// Lets all members announce their priorities to each other.
  func connect(priorities: [Int]? = nil) {
    for (index, id) in ids.enumerated() {
      for node in nodes where node !== nodes[index] {
        node.machine.peer(id, hasPriority: priorities?[index] ?? 0)
      }
    }
  }

  func report(_ down: Node, to others: [Node]) throws {
    let id = try #require(self.id(of: down))
    for node in others where node !== down { node.machine.peerIsDown(id) }
  }
}

/// Elections that begin because the leader is reported down, or because the first timeout is shortened.
struct FailoverTests {
  private let cluster: DirectCluster
  private let old: DirectCluster.Node
  /// In the order in which they campaign.
  private let followers: [DirectCluster.Node]
  private let term: Term

  init() throws { try self.init(memberCount: 3) }

  private init(memberCount: Int, preVote: Bool = true, isStaggered: Bool = true) throws {
    let cluster = try DirectCluster(memberCount: memberCount) { $0.raft.preVote = preVote }
    old = try cluster.elect()
    cluster.pass(ticks: 3)
    if isStaggered { cluster.connect() }
    followers = cluster.followers.sorted {
      cluster.id(of: $0) ?? .none < cluster.id(of: $1) ?? .none
    }
    term = old.machine.status.term
    self.cluster = cluster
  }

  /// Checks that a single election has replaced the leader.
  private func expectLeader(_ node: DirectCluster.Node, at place: SourceLocation = #_sourceLocation)
  {
    #expect(cluster.leader === node, sourceLocation: place)
    #expect(node.machine.status.term == term.next, sourceLocation: place)
  }

  /// Without staggering, all followers start their pre-votes at the same moment.
  @Test(arguments: [3, 5], [true, false])
  func aLeaderIsElectedWithoutATick(memberCount: Int, isStaggered: Bool) throws {
    let test = try Self(memberCount: memberCount, isStaggered: isStaggered)
    test.cluster.cutOff(test.old)
    try test.cluster.report(test.old, to: test.followers)
    test.cluster.settle()
    test.expectLeader(test.followers[0])
  }

  @Test func aWriteThatWasLostWithTheLeaderIsDoneWithoutATick() throws {
    cluster.repeatsLost = true
    cluster.cutOff(old)
    cluster.put("key", call: 1, at: followers[1])
    cluster.settle()
    try cluster.report(old, to: followers)
    cluster.settle()
    #expect(followers[1].answers.map(\.call) == [1] && followers[1].answers[0].error == nil)
  }

  @Test func aLongerLogDoesNotWaitForItsTurn() throws {
    let behind = cluster.id(of: followers[0])
    cluster.isLost = { $0.to == behind }
    cluster.put("key", call: 1, at: old)
    cluster.settle()
    cluster.cutOff(old)
    try cluster.report(old, to: followers)
    cluster.settle()
    expectLeader(followers[1])
  }

  @Test func aVoterThatNoticesLaterRespondsToTheEarlierRequest() throws {
    cluster.cutOff(old)
    try cluster.report(old, to: [followers[0]])
    cluster.settle()
    #expect(cluster.leader === old)
    try cluster.report(old, to: [followers[1]])
    cluster.settle()
    expectLeader(followers[0])
  }

  @Test func aLostRequestIsRepeatedAtTheNextTick() throws {
    cluster.isLost = { _ in true }
    try cluster.report(old, to: [followers[0]])
    cluster.settle()
    cluster.cutOff(old)
    try cluster.report(old, to: [followers[1]])
    cluster.pass(ticks: 1, only: [followers[0]])
    expectLeader(followers[0])
  }

  @Test func theNextVoterStartsWhenTheFirstIsSilent() throws {
    let test = try Self(memberCount: 5)
    let gone = [test.old, test.followers[0]].map(test.cluster.id)
    test.cluster.isLost = { gone.contains($0.from) || gone.contains($0.to) }
    try test.cluster.report(test.old, to: test.followers)
    test.cluster.pass(ticks: 1)
    #expect(test.cluster.leader === test.old)
    test.cluster.pass(ticks: 1)
    test.expectLeader(test.followers[1])
  }

  @Test func aVoterWithoutAReportVotesWhenItsPromiseExpires() throws {
    cluster.cutOff(old)
    try cluster.report(old, to: [followers[0]])
    cluster.pass(ticks: 9, only: [followers[1]])
    cluster.pass(ticks: 1, only: [followers[0]])
    #expect(cluster.leader === old)
    cluster.pass(ticks: 1, only: followers)
    expectLeader(followers[0])
  }

  @Test(arguments: [true, false])
  func aFalseReportToAMinorityCausesNoElection(preVote: Bool) throws {
    let test = try Self(memberCount: 3, preVote: preVote)
    for _ in 0..<30 {
      try test.cluster.report(test.old, to: [test.followers[0]])
      test.cluster.settle()
      test.cluster.pass(ticks: 1)
    }
    #expect(test.cluster.nodes.allSatisfy { $0.machine.status.term == test.term })
    #expect(test.followers[0].machine.status.leader == test.cluster.id(of: test.old))
  }

  @Test func aReportAboutAFollowerChangesNothing() throws {
    try cluster.report(followers[1], to: cluster.nodes)
    cluster.settle()
    #expect(cluster.nodes.allSatisfy { $0.machine.status.leader == cluster.id(of: old) })
  }

  @Test func aLeaderThatWasFalselyReportedDownServesNoStaleRead() throws {
    cluster.cutOff(old)
    try cluster.report(old, to: followers)
    cluster.put("key", call: 1, at: followers[0])
    cluster.settle()
    #expect(followers[0].answers.count == 1 && old.machine.status.role == .leader)
    old.machine.requestRead(7)
    cluster.pass(ticks: 5)
    #expect(old.readyReads.isEmpty)
  }

  @Test(arguments: [true, false])
  func theFirstTimeoutIsShortened(isAdvanced: Bool) throws {
    let cluster = try DirectCluster(memberCount: 5) { $0.advancesFirstTimeout = isAdvanced }
    cluster.connect()
    cluster.pass(ticks: 9)
    #expect((cluster.leader != nil) == isAdvanced)
  }

  @Test func aShortenedTimeoutRaisesNoTermEvenWithoutPreVote() throws {
    var configuration = RaftConfiguration(id: MemberID(1))
    configuration.preVote = false
    var restored = RestoredState()
    restored.confState = ConfState(voters: [MemberID(1), MemberID(2), MemberID(3)])
    var node = try RaftNode(configuration: configuration, restored: restored, seed: 1)
    node.advanceFirstTimeout()
    for _ in 0..<11 { node.tick() }
    let role = node.role
    let term = node.term
    #expect(role == .preCandidate && term == .zero)
  }
}
