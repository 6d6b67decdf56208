import MartletBase
import MartletMVCC
import MartletRaft
import MartletReplica
import Testing

struct SlowFollowerTests {
  @Test(arguments: [false, true])
  func aSlowFollowerKeepsFewEntriesAndCatchesUp(hasHungLog: Bool) throws {
    let cluster = try DirectCluster {
      $0.memtableBytesMax = 1000
      $0.storageBacklogBytesMax = 2000
      $0.unappliedBytesMax = 5000
    }
    let leader = try cluster.elect()
    let slow = cluster.followers[0]
    slow.hasHungDisk = hasHungLog
    for call: UInt64 in 1...100 {
      cluster.put(String(repeating: "k", count: 500) + "\(call)", call: call, at: leader)
      cluster.pass(ticks: 1)
      for node in cluster.nodes where node !== slow { try cluster.finishFlush(of: node) }
    }
    #expect(leader.answers.count { $0.error == nil } == 100 && cluster.leader === leader)
    #expect(slow.machine.status.lastIndex - slow.machine.status.applied <= 12)

    slow.hasHungDisk = false
    for _ in 0..<200 {
      try cluster.finishFlush(of: slow)
      cluster.pass(ticks: 1)
    }
    #expect(slow.store.currentRevision == leader.store.currentRevision)
  }

  @Test func aFollowerKeepsFewOfTheEntriesThatArriveBetweenTwoTurns() throws {
    let cluster = try DirectCluster { $0.unappliedBytesMax = 5000 }
    let leader = try cluster.elect()
    let slow = cluster.followers[0]
    let before: Int = slow.machine.logPayloadBytes
    for call: UInt64 in 1...40 {
      cluster.put(String(repeating: "k", count: 500) + "\(call)", call: call, at: leader)
      cluster.turn(leader)
    }
    cluster.deliver()
    #expect((4000..<6000).contains(slow.machine.logPayloadBytes - before))

    cluster.pass(ticks: 50)
    #expect(
      leader.answers.count == 40 && slow.store.currentRevision == leader.store.currentRevision
    )
  }
}
