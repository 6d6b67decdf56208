import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica
import MartletSimulatedDisks
import MartletStorage
import Testing

/// What a replica stores for the comparison of hashes.
@Suite struct SourceSnapshotTests {
  @Test func aCopyIsMarkedInTheStoreUntilItIsConfirmed() throws {
    let cluster = try RepairingCluster()
    #expect(cluster.lives.allSatisfy { $0.machine.sourceIndex == nil })
    cluster.lives[1].machine.stopForRepair(.reported("a test"))
    try cluster.pass(ticks: 30)
    let life = cluster.lives[1]
    let sourceIndex = try #require(life.machine.sourceIndex)
    life.machine.confirmSource(at: sourceIndex + 1)
    // A comparison of the entries alone confirms nothing.
    _ = life.machine.respond(to: Martletpb.HashAtIndexRequest(confirmedIndex: sourceIndex.rawValue))
    #expect(try cluster.put("a"))
    try cluster.flush(life)
    #expect(try life.storage.metadata(StoredMetadata.installKey) != nil)
    life.machine.confirmSource(at: sourceIndex)
    try cluster.settle()
    #expect(life.machine.sourceIndex == nil)
    #expect(try life.storage.metadata(StoredMetadata.installKey) == nil)
  }

  /// It may have stopped in the middle of an entry, with a hash that no other member has.
  @Test func aFailedReplicaGivesNoHash() throws {
    let machine = try DirectMember().machine
    #expect(machine.respond(to: Martletpb.HashAtIndexRequest()) != nil)
    machine.stopForRepair(.reported("a test"))
    _ = machine.turn()
    #expect(machine.respond(to: Martletpb.HashAtIndexRequest()) == nil)
  }
}
