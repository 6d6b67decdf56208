import MartletBase
import MartletMVCC
import MartletProto
import MartletRaft
import MartletReplica
import Testing

/// Linearizable reads in a cluster of several members.
struct ClusterReadTests {
  @Test func anyMemberReadsWhatWasAcknowledged() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    cluster.put("a", call: 1, at: leader)
    cluster.settle()
    #expect(leader.answers.count == 1)
    for (index, node) in cluster.nodes.enumerated() {
      node.machine.requestRead(UInt64(index + 1))
      cluster.settle()
      cluster.pass(ticks: 1)
      #expect(node.readyReads == [UInt64(index + 1)])
      #expect(node.store.currentRevision.rawValue == 2)
    }
  }

  /// A leader that was cut off and replaced confirms no read by answers from before (R10 in
  /// Guides/testing.md).
  @Test func aDeposedLeaderServesNoRead() throws {
    let cluster = try DirectCluster()
    let old = try cluster.elect()
    old.machine.requestRead(1)
    cluster.turn(old)
    // The answers to its heartbeats are on their way while it is paused.
    cluster.deliver()
    for follower in cluster.followers { cluster.turn(follower) }
    let late = cluster.wires.filter { $0.to == cluster.id(of: old) }
    #expect(late.contains { $0.kind == .heartbeatResp })
    cluster.cutOff(old)
    let awake = cluster.followers
    for _ in 0..<40 where cluster.leader === old || cluster.leader == nil {
      cluster.pass(ticks: 1, only: awake)
    }
    let new = try #require(cluster.leader)
    #expect(new !== old)
    cluster.put("a", call: 1, at: new)
    cluster.settle()
    #expect(new.answers.map(\.call) == [1])
    // It goes on and gets a second read, and only then the old answers. They must not confirm that
    // read.
    old.machine.requestRead(2)
    for message in late { try? old.machine.receive(message) }
    cluster.turn(old)
    #expect(!old.readyReads.contains(2))
    // Once it is connected again, it asks the new leader, before the read's time is over.
    cluster.cutOff(nil)
    cluster.pass(ticks: 5)
    #expect(old.readyReads.contains(2) && old.lostReads.isEmpty)
    #expect(old.store.currentRevision.rawValue == 2)
  }

  @Test func aLostQuestionIsAskedAgain() throws {
    let cluster = try DirectCluster()
    _ = try cluster.elect()
    let follower = try #require(cluster.followers.first)
    cluster.isLost = { $0.kind == .readIndexResp }
    follower.machine.requestRead(7)
    cluster.pass(ticks: 12)
    #expect(follower.readyReads.isEmpty && follower.lostReads.isEmpty)
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 12)
    #expect(follower.readyReads == [7] && follower.lostReads.isEmpty)
  }

  @Test func aReadWithoutALeaderEndsWhenItsTimeIsOver() throws {
    let cluster = try DirectCluster { $0.patienceTicks = 20 }
    cluster.isLost = { _ in true }
    let node = cluster.nodes[0]
    node.machine.requestRead(3)
    cluster.pass(ticks: 15)
    #expect(node.lostReads.isEmpty)
    cluster.pass(ticks: 10)
    #expect(node.lostReads == [3] && node.readyReads.isEmpty)
  }
}
