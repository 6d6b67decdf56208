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

  @Test func aLeaderRaisesTheLevelWithoutAnAbsentMember() throws {
    let cluster = try DirectCluster()
    let absent = cluster.nodes[2]
    cluster.cutOff(absent)
    let leader = try cluster.elect()
    #expect(levels(cluster) == [.minimum, .initial] && leader.machine.hasMinimumLevel)
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 30)
    #expect(levels(cluster) == [.minimum])
    #expect(Set(cluster.nodes.map(\.machine.stateHash.hash)).count == 1)
  }

  @Test func anEarlyWriteIsAppliedAfterTheRaise() throws {
    let cluster = try DirectCluster()
    var early: [FeatureLevel] = []
    let observer = cluster.nodes[0].machine
    observer.willApply = { [unowned observer] entry in
      guard case .normal = entry.payload else { return }
      early.append(observer.tables.featureLevel)
    }
    for (call, node) in cluster.nodes.enumerated() {
      cluster.put("k\(call)", call: UInt64(call), at: node)
    }
    _ = try cluster.elect()
    cluster.pass(ticks: 3)
    #expect(cluster.nodes.allSatisfy { $0.store.currentRevision == Revision(4) })
    #expect(early.count { $0 < .minimum } == 1, "only the entry that raises the level")
  }

  /// As under a leader of the previous release that waits for an absent member.
  @Test func aFollowerForwardsNothingBelowTheMinimum() throws {
    let cluster = try DirectCluster()
    cluster.isLost = { message in
      message.entries.contains { entry in
        guard case .normal(let bytes) = entry.payload else { return false }
        return bytes.withUnsafeBytes { FeatureLevel.Requirement(entry: $0) != nil }
      }
    }
    _ = try cluster.elect()
    let follower = cluster.followers[0]
    cluster.put("a", call: 1, at: follower)
    cluster.turn(follower)
    #expect(follower.machine.status.leader != .none && !follower.machine.hasMinimumLevel)
    #expect(!cluster.wires.contains { $0.kind == .propose })
    cluster.isLost = { _ in false }
    cluster.pass(ticks: 5)
    #expect(follower.answers.map(\.call) == [1] && follower.answers[0].error == nil)
  }

  @Test func aHigherLevelIsProposedOnceAllMembersOfferIt() throws {
    let next = FeatureLevel(FeatureLevel.supported.number + 1)
    let cluster = try DirectCluster { $0.offeredLevel = next }
    let leader = try cluster.elect().machine
    let others = cluster.followers.compactMap(cluster.id(of:))
    leader.peer(others[0], offers: next)
    leader.peer(others[1], offers: .minimum)
    #expect(levels(cluster) == [.minimum])

    // An offer ends with its connection.
    leader.peer(others[0], offers: nil)
    leader.peer(others[1], offers: next)
    let before = leader.status.lastIndex
    #expect(levels(cluster) == [.minimum] && leader.status.lastIndex == before)

    leader.peer(others[0], offers: next)
    let entries = leader.turn().messages.flatMap(\.entries)
    #expect(entries.map(\.payload) == others.map { _ in .normal(next.requirement.entry) })
  }

  @Test func theLevelIsStored() throws {
    let member = try DirectMember()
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
      member.run()
      #expect(member.store.currentRevision == Revision(2))
      // The next release continues with that entry.
      #expect(member.machine.seal()?.mark.index == applied + 1)
    }
  }

  @Test func aPeerCannotHaveSuchAnEntryProposed() throws {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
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
