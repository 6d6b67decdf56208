import MartletBase
import MartletMembership
import MartletRaft
import MartletReplica
import Testing

/// Changes of the membership that clients ask of followers.
struct ForwardedChangeTests {
  private static func ask(
    _ kind: MembershipChange.Kind,
    _ id: MemberID,
    call: UInt64,
    at node: DirectCluster.Node
  ) {
    var batch = ProposalBatch(epoch: node.epoch)
    batch.append(MembershipChange(kind, id), handle: RequestHandle(loop: 0, call: call))
    node.propose(batch.take(), call: call, isMembership: true)
  }

  /// A change that arrives again after a later one must not undo that one.
  @Test func aChangeThatComesTwiceIsMadeOnce() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    let changed = cluster.ids[0]
    cluster.pass(ticks: 2)
    Self.ask(.update(peerURLs: ["http://localhost:2500"]), changed, call: 1, at: follower)
    cluster.turn(follower)
    let message = try #require(
      cluster.wires.first { wire in
        wire.kind == .propose && wire.entries.contains { $0.payload.isConfiguration }
      }
    )
    cluster.settle()
    cluster.pass(ticks: 2)
    #expect(follower.answers.map(\.call) == [1] && follower.answers.first?.error == nil)
    Self.ask(.update(peerURLs: ["http://localhost:2501"]), changed, call: 2, at: leader)
    cluster.settle()
    try leader.machine.receive(message)
    cluster.pass(ticks: 2)
    // The change is not made again in another term either.
    let other = try #require(cluster.followers.last)
    let id = try #require(cluster.id(of: other))
    _ = leader.machine.transferLeadership(to: id)
    cluster.pass(ticks: 3)
    #expect(cluster.leader === other)
    var late = message
    late.to = id
    try other.machine.receive(late)
    cluster.pass(ticks: 2)
    for node in cluster.nodes {
      #expect(node.machine.members[changed]?.peerURLs == ["http://localhost:2501"])
    }
    #expect(follower.answers.count == 1)
  }

  /// A change that waits at the leader for an earlier one is not lost, though it is not in the log.
  @Test func aChangeThatWaitsIsMadeOnce() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    cluster.pass(ticks: 2)
    cluster.isLost = { $0.kind == .appResp }
    let first = ["http://localhost:2500"]
    let second = ["http://localhost:2501"]
    Self.ask(.update(peerURLs: first), cluster.ids[0], call: 1, at: leader)
    cluster.settle()
    Self.ask(.update(peerURLs: second), cluster.ids[0], call: 2, at: follower)
    cluster.settle()
    follower.machine.peerConnected(try #require(cluster.id(of: leader)))
    cluster.settle()
    cluster.isLost = { _ in false }
    var sent = 0
    for _ in 1...15 {
      cluster.pass(ticks: 1)
      cluster.turn(follower)
      sent += cluster.wires.count { !$0.entries.isEmpty && $0.kind == .propose }
    }
    #expect(sent == 0)
    #expect(follower.answers.map(\.call) == [2] && follower.answers.first?.error == nil)
    #expect(leader.answers.map(\.call) == [1])
    #expect(cluster.nodes.allSatisfy { $0.machine.members[cluster.ids[0]]?.peerURLs == second })
  }

  /// A change that is lost on its way is made all the same: within a term, and when the leader changes.
  @Test(arguments: [true, false]) func aLostChangeIsMade(leaderStays: Bool) throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    cluster.pass(ticks: 2)
    cluster.repeatsLost = true
    cluster.isLost = { $0.kind == .propose }
    let urls = ["http://localhost:2500"]
    Self.ask(.update(peerURLs: urls), cluster.ids[0], call: 1, at: follower)
    cluster.settle()
    cluster.isLost = { _ in false }
    if leaderStays {
      follower.machine.peerConnected(try #require(cluster.id(of: leader)))
    } else {
      let other = try #require(cluster.followers.last)
      let id = try #require(cluster.id(of: other))
      _ = leader.machine.transferLeadership(to: id)
    }
    cluster.pass(ticks: 5)
    #expect((cluster.leader === leader) == leaderStays)
    #expect(follower.answers.map(\.call) == [1] && follower.answers.first?.error == nil)
    #expect(cluster.nodes.allSatisfy { $0.machine.members[cluster.ids[0]]?.peerURLs == urls })
  }

  @Test func whoAskedHearsThatTheLeaderRefuses() throws {
    let cluster = try DirectCluster {
      $0.raft.uncommittedBytesMax = 40
      $0.urgentBytesReserved = 0
    }
    let leader = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    cluster.pass(ticks: 2)
    // An entry that no follower gets uses up the bytes that may be uncommitted.
    cluster.isLost = { $0.kind == .app }
    cluster.put("fills", call: 1, at: leader)
    cluster.settle()
    Self.ask(.remove, cluster.ids[2], call: 2, at: follower)
    cluster.settle()
    #expect(follower.answers.map(\.call) == [2])
    #expect(follower.answers.first?.error == .tooManyRequests)
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 3)
    #expect(cluster.nodes.allSatisfy { $0.machine.members.members.count == 3 })
  }
}
