import MartletBase
import MartletLease
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletReplica
import MartletStorage
import Testing

struct FeatureLevelTests {
  private func makeCluster() throws -> (DirectCluster, leader: DirectCluster.Node) {
    let cluster = try DirectCluster { $0.offeredLevel = .supported }
    return (cluster, try cluster.elect())
  }

  private func levels(_ cluster: DirectCluster) -> Set<FeatureLevel> {
    cluster.pass(ticks: 3)
    return Set(cluster.nodes.map(\.machine.tables.featureLevel))
  }

  private func entry(field: Int) -> [UInt8] {
    var writer = ByteWriter()
    writer.append(field: 1, varint: RequestHandle.none.rawValue)
    [UInt8]([1, 2, 3]).withUnsafeBytes { writer.append(field: field, content: $0) }
    return [UInt8](writer.bytes)
  }

  @Test func theLevelRisesOnceAllMembersOfferIt() throws {
    let (cluster, leader) = try makeCluster()
    let others = cluster.followers.compactMap(cluster.id(of:))
    leader.machine.peer(others[0], offers: .supported)
    leader.machine.peer(others[1], offers: .initial)
    #expect(levels(cluster) == [.initial])
    #expect(leader.machine.membersBelow(.supported).map(\.id) == [others[1]])

    // An offer ends with its connection.
    leader.machine.peer(others[0], offers: nil)
    leader.machine.peer(others[1], offers: .supported)
    #expect(levels(cluster) == [.initial])

    let before = leader.machine.status.lastIndex
    leader.machine.peer(others[0], offers: .supported)
    #expect(levels(cluster) == [.supported])
    #expect(leader.machine.status.lastIndex == before + 1)
    #expect(Set(cluster.nodes.map(\.machine.stateHash.hash)).count == 1)
  }

  @Test func aLearnerHoldsTheLevelBack() throws {
    let (cluster, leader) = try makeCluster()
    let learner = MemberID(77)
    var batch = ProposalBatch(epoch: leader.epoch)
    batch.append(
      MembershipChange(.add(peerURLs: ["http://localhost:2500"], isLearner: true), learner),
      handle: RequestHandle(loop: 0, call: 1)
    )
    // The change is pending when the offers arrive.
    leader.propose(batch.take(), call: 1, isMembership: true)
    for id in cluster.ids { leader.machine.peer(id, offers: .supported) }
    #expect(levels(cluster) == [.initial])
    leader.machine.peer(learner, offers: .supported)
    #expect(levels(cluster) == [.supported])
  }

  @Test func theLevelIsRequiredBeforeItsEntryIsSentOrWritten() throws {
    let (cluster, leader) = try makeCluster()
    for id in cluster.ids { leader.machine.peer(id, offers: .supported) }
    let output = leader.machine.turn()
    #expect(output.requiredLevel == .supported && output.writes.count == 1)
    let append = try #require(output.messages.first { !$0.entries.isEmpty })
    let follower = try #require(cluster.followers.first { cluster.id(of: $0) == append.to })
    try follower.machine.receive(append)
    #expect(follower.machine.turn().requiredLevel == .supported)
    #expect(follower.machine.tables.featureLevel == .initial, "the entry is not committed yet")
  }

  @Test func theLevelIsStored() throws {
    let member = try DirectMember { $0.offeredLevel = .supported }
    member.lead()
    try #require(member.machine.seal()).job.run()
    let tables = try ReplicatedTables(
      reading: member.base,
      members: member.machine.members,
      leases: member.machine.leases
    )
    #expect(tables.featureLevel == .supported)
  }

  @Test func aMemberStopsAtAnEntryOfALaterRelease() throws {
    let later = FeatureLevel.Requirement(level: FeatureLevel(99), release: "7.1.0")
    let cases = [
      (later.entry.array, "feature level 99, which requires Martlet 7.1.0 or later"),
      (entry(field: 2999), "unknown operation (2999)"),
    ]
    for (entry, message) in cases {
      let member = try DirectMember()
      member.lead()
      let applied = member.machine.status.applied
      member.propose(.put, MachineTests.put("before").encoded(), .none)
      member.propose(entry: entry)
      member.propose(.put, MachineTests.put("after").encoded(), .none)
      let outputs = member.run()
      #expect(outputs.compactMap(\.failure).map { $0.description.contains(message) } == [true])
      #expect(outputs.allSatisfy { $0.requiredLevel == nil })
      member.run()
      #expect(member.store.currentRevision == Revision(2))
      // The next release continues with that entry.
      #expect(member.machine.seal()?.mark.index == applied + 1)
    }
  }

  @Test func aPeerCannotHaveSuchAnEntryProposed() throws {
    let (cluster, leader) = try makeCluster()
    cluster.pass(ticks: 3)
    let before = leader.machine.status.lastIndex
    for entry in [FeatureLevel.supported.requirement.entry.array, entry(field: 2999)] {
      var block = ByteWriter()
      block.append(integer: UInt32(entry.count).littleEndian)
      entry.withUnsafeBytes { block.append($0) }
      cluster.followers[0].machine.receive(proposals: block.takeBlock())
      cluster.pass(ticks: 3)
    }
    #expect(leader.machine.status.lastIndex == before)
    #expect(cluster.nodes.allSatisfy { !$0.machine.isBroken })
  }
}
