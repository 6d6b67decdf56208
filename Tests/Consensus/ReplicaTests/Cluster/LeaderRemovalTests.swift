import MartletBase
import MartletMembership
import MartletRaft
import MartletReplica
import Testing

/// The leader of two voters is removed.
struct LeaderRemovalTests {
  /// A removed member stops for good, so the other one must not depend on any later message.
  @Test(arguments: [0, 15]) func theOtherVoterContinues(ticksWithoutTransfer: Int) throws {
    let cluster = try DirectCluster(memberCount: 2)
    let leader = try cluster.elect()
    let id = try #require(cluster.id(of: leader))
    let survivor = try #require(cluster.followers.first)
    cluster.pass(ticks: 2)
    var batch = ProposalBatch(epoch: leader.epoch)
    batch.append(MembershipChange(.remove, id), handle: RequestHandle(loop: 0, call: 1))
    leader.propose(batch.take(), call: 1, isMembership: true)
    cluster.isLost = { leader.machine.isRemoved || $0.kind == .timeoutNow }
    cluster.pass(ticks: ticksWithoutTransfer)
    cluster.isLost = { _ in leader.machine.isRemoved }
    cluster.pass(ticks: 40)
    #expect(leader.answers.map(\.call) == [1] && leader.answers.first?.error == nil)
    cluster.put("key", call: 2, at: survivor)
    cluster.settle()
    #expect(survivor.answers.map(\.call) == [2] && survivor.answers.first?.error == nil)
  }

  @Test func theCallSucceedsAlthoughTheCommitNeverArrives() throws {
    let cluster = try DirectCluster(memberCount: 2)
    let leader = try cluster.elect()
    let id = try #require(cluster.id(of: leader))
    let survivor = try #require(cluster.followers.first)
    var batch = ProposalBatch(epoch: leader.epoch)
    batch.append(MembershipChange(.remove, id), handle: RequestHandle(loop: 0, call: 1))
    leader.propose(batch.take(), call: 1, isMembership: true)
    cluster.isLost = { _ in survivor.machine.members.isRemoved(id) }
    cluster.pass(ticks: 5)
    #expect(survivor.machine.isAlone && leader.answers.isEmpty)
    ReplicaCall.confirmOwnRemoval().responding { _ in }.answer(by: leader.machine)
    cluster.settle()
    #expect(leader.answers.map(\.call) == [1] && leader.answers.first?.error == nil)
  }
}
