import MartletBase
import MartletRaft
import MartletReplica
import Testing

/// An election timeout is 10 ticks, so a preferred member must be healthy for 50.
struct LeaderPriorityTests {
  private let cluster: DirectCluster
  private let (low, middle, high): (DirectCluster.Node, DirectCluster.Node, DirectCluster.Node)
  private static let priorities = [0, 5, 10]

  /// Begins with `low` as the leader, which has just learned the priorities.
  init() throws {
    cluster = try DirectCluster { $0.leaderPriority = Self.priorities[Int($0.epoch) - 100] }
    low = cluster.nodes[0]
    middle = cluster.nodes[1]
    high = cluster.nodes[2]
    let first = cluster.ids[0]
    cluster.isLost = { $0.kind == .preVote && $0.from != first }
    try #require(try cluster.elect() === low)
    cluster.isLost = { _ in false }
    cluster.connect(priorities: Self.priorities)
  }

  /// Returns the number of ticks until `node` leads; nil if it does not within `limit`.
  private func ticksUntilLeads(_ node: DirectCluster.Node, limit: Int) -> Int? {
    (1...limit).first { _ in
      cluster.pass(ticks: 1)
      return cluster.leader === node
    }
  }

  @Test func leadershipMovesOnceToTheHighestPriority() throws {
    let term = low.machine.status.term
    #expect((50...60).contains(try #require(ticksUntilLeads(high, limit: 100))))
    cluster.pass(ticks: 200)
    #expect(cluster.leader === high && high.machine.status.term == term.next)
  }

  @Test func anEqualPriorityDoesNotMoveIt() throws {
    cluster.connect(priorities: [0, 0, 0])
    #expect(ticksUntilLeads(high, limit: 200) == nil && cluster.leader === low)
  }

  @Test(arguments: ["silent", "lagging", "hung disk", "full disk", "not dialable"])
  func anUnhealthyMemberIsPassedOver(fault: String) throws {
    let id = cluster.ids[2]
    switch fault {
    case "silent": cluster.cutOff(high)
    case "lagging": cluster.isLost = { $0.to == id && $0.kind == .app }
    case "hung disk": high.hasHungDisk = true
    case "full disk": high.machine.logFailed(isDiskFull: true)
    default: for node in [low, middle] { node.machine.peer(id, hasPriority: nil) }
    }
    cluster.put("key", call: 1, at: low)
    #expect(ticksUntilLeads(middle, limit: 70) != nil)
    #expect(ticksUntilLeads(high, limit: 200) == nil)
    #expect(middle.machine.transferee == .none && cluster.leader === middle)
  }

  @Test func failedTransfersBackOff() throws {
    cluster.connect(priorities: [0, 0, 10])
    cluster.isLost = { $0.kind == .timeoutNow }
    let attempts = (1...900).filter { _ in
      let wasIdle: Bool = low.machine.transferee == .none
      cluster.pass(ticks: 1)
      return wasIdle && low.machine.transferee != .none
    }
    // Each attempt takes 10 ticks, and checks are 5 ticks apart.
    let waits = zip(attempts.dropFirst(), attempts).map { ($0 - $1) / 50 * 50 }
    #expect(waits == [50, 100, 200, 400])
  }

  @Test func aMemberThatKeepsCrashingGetsLeadershipEverLater() throws {
    try #require(ticksUntilLeads(high, limit: 100) != nil)
    for wait in [50, 100, 200] {
      cluster.cutOff(high)
      try cluster.report(high, to: cluster.nodes)
      cluster.settle()
      #expect(cluster.leader === middle)
      cluster.cutOff(nil)
      cluster.connect(priorities: Self.priorities)
      #expect((wait...wait + 15).contains(try #require(ticksUntilLeads(high, limit: 300))))
    }
  }

  @Test func anOperatorsChoiceHoldsFor300ElectionTimeouts() throws {
    try #require(ticksUntilLeads(high, limit: 100) != nil)
    #expect(high.machine.transferLeadership(to: cluster.ids[0]) != nil)
    cluster.settle()
    let term = low.machine.status.term
    #expect((3000...3010).contains(try #require(ticksUntilLeads(high, limit: 3100))))
    #expect(high.machine.status.term == term.next)
  }

  @Test func aLeaderThatStopsChoosesTheNextPriorityAndDoesNotGetItBack() throws {
    try #require(ticksUntilLeads(high, limit: 100) != nil)
    cluster.pass(ticks: 15)
    #expect(high.machine.transferLeadership() == cluster.ids[1])
    cluster.settle()
    #expect(ticksUntilLeads(high, limit: 600) == nil)
    #expect(ticksUntilLeads(high, limit: 70) != nil)
  }

  /// Tells the leader that both peers are far, and returns the target of its transfer.
  private func reportDistance(
    to leader: DirectCluster.Node,
    areNearEachOther: Bool = true,
    ticksBetween: Int = 1
  ) -> MemberID? {
    let peers = cluster.ids.filter { $0 != leader.machine.status.leader }
    func report(_ peer: MemberID, near other: MemberID) -> MemberID? {
      leader.machine.reviewLeadership(.peerDistant(peer, near: areNearEachOther ? [other] : []))
        .transferee
    }
    #expect(report(peers[0], near: peers[1]) == nil)
    cluster.pass(ticks: ticksBetween)
    defer { cluster.settle() }
    return report(peers[1], near: peers[0])
  }

  @Test func aLeaderWithSlowLinksHandsOverToAVoterWithFastOnes() throws {
    cluster.connect(priorities: [0, 0, 0])
    #expect(reportDistance(to: low, areNearEachOther: false) == nil)
    cluster.pass(ticks: 20)
    #expect(reportDistance(to: low, ticksBetween: 20) == nil, "one link at a time was slow")
    cluster.pass(ticks: 20)
    let target = try #require(reportDistance(to: low))
    #expect(cluster.leader !== low && low.machine.status.leader == target)
  }

  @Test func slowLinksOverrideNeitherAPriorityNorAnOperator() throws {
    try #require(ticksUntilLeads(high, limit: 100) != nil)
    cluster.pass(ticks: 15)
    #expect(reportDistance(to: high) == nil)
    #expect(high.machine.transferLeadership(to: cluster.ids[0]) != nil)
    cluster.pass(ticks: 15)
    #expect(reportDistance(to: low) == nil && cluster.leader === low)
  }

  @Test func aFailedTransferForSlowLinksIsNotRepeatedSoon() {
    cluster.connect(priorities: [0, 0, 0])
    cluster.isLost = { $0.kind == .timeoutNow }
    #expect(reportDistance(to: low) != nil)
    cluster.pass(ticks: 100)
    #expect(reportDistance(to: low) == nil)
    cluster.pass(ticks: 600)
    #expect(reportDistance(to: low) != nil)
  }
}
