import MartletBase
import MartletRaft
import MartletReplica
import Testing

/// Clusters in which every disk is slow, and none hangs.
struct SlowDiskTests {
  /// Runs one sync at a time on each member. A sync takes `syncTicks`, give or take a third, and twice that with a new term.
  private final class SlowCluster {
    let cluster: DirectCluster
    var stopped: DirectCluster.Node?
    /// A member whose syncs take another time.
    var slowest: (node: DirectCluster.Node, syncTicks: Int)?
    private let syncTicks: Int
    private var random: SeededGenerator
    private var syncs: [(sequence: UInt64, ticksLeft: Int)?] = [nil, nil, nil]
    private var terms = [Term.zero, .zero, .zero]

    init(syncTicks: Int, seed: UInt64) throws {
      self.syncTicks = syncTicks
      random = SeededGenerator(seed: seed)
      cluster = try DirectCluster()
      // `pass` completes the writes instead.
      for node in cluster.nodes { node.hasHungDisk = true }
    }

    func pass(ticks: Int) {
      for _ in 0..<ticks {
        for (place, node) in cluster.nodes.enumerated() where node !== stopped {
          advanceDisk(of: node, at: place)
        }
        cluster.pass(ticks: 1, only: cluster.nodes.filter { $0 !== stopped })
      }
    }

    private func advanceDisk(of node: DirectCluster.Node, at place: Int) {
      syncs[place]?.ticksLeft -= 1
      if let sync = syncs[place], sync.ticksLeft <= 0 {
        syncs[place] = nil
        node.machine.persisted(through: sync.sequence)
      }
      guard syncs[place] == nil, let last = node.undurable.last else { return }
      node.undurable = []
      let syncTicks = slowest.flatMap { $0.node === node ? $0.syncTicks : nil } ?? syncTicks
      let spread = syncTicks / 3
      let ticks = syncTicks + Int.random(in: -spread...spread, using: &random)
      syncs[place] = (last, node.machine.status.term == terms[place] ? ticks : 2 * ticks)
      terms[place] = node.machine.status.term
    }

    /// Waits for a leader other than `old` that has applied its whole log.
    func elect(after old: DirectCluster.Node? = nil) throws -> DirectCluster.Node {
      for _ in 0..<60 * syncTicks {
        pass(ticks: 1)
        if let leader = cluster.leader, leader !== old,
          leader.machine.status.applied == leader.machine.status.lastIndex
        {
          return leader
        }
      }
      throw DirectCluster.NoLeader()
    }
  }

  @Test(arguments: [7, 15], 1...3 as ClosedRange<UInt64>)
  func everyWriteIsAcknowledgedWithoutAnElection(syncTicks: Int, seed: UInt64) throws {
    let slow = try SlowCluster(syncTicks: syncTicks, seed: seed)
    let leader = try slow.elect()
    let term = leader.machine.status.term
    for call in 1...600 as ClosedRange<UInt64> {
      slow.cluster.put("key", call: call, at: slow.cluster.nodes[Int(call % 3)])
      if call % 3 == 0 { slow.pass(ticks: 1) }
      #expect(slow.cluster.nodes.allSatisfy { $0.machine.status.logState.failure == nil })
    }
    slow.pass(ticks: 6 * syncTicks)
    #expect(slow.cluster.nodes.flatMap(\.answers).count { $0.error == nil } == 600)
    #expect(slow.cluster.leader === leader && leader.machine.status.term == term)
  }

  @Test(arguments: [7, 15], 1...3 as ClosedRange<UInt64>)
  func aLeaderWhoseSlowDiskHangsIsReplaced(syncTicks: Int, seed: UInt64) throws {
    let slow = try SlowCluster(syncTicks: syncTicks, seed: seed)
    let old = try slow.elect()
    slow.pass(ticks: 6 * syncTicks)
    slow.stopped = old
    slow.cluster.put("key", call: 1, at: old)
    for _ in 0..<70 {
      old.machine.tick()
      slow.pass(ticks: 1)
    }
    #expect(old.machine.isDiskStalled && old.machine.status.logState.failure != nil)
    let new = try slow.elect(after: old)
    #expect(new.machine.status.term > Term(1) && old.machine.status.role == .follower)
  }

  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func theRemainingTwoElectALeader(seed: UInt64) throws {
    let slow = try SlowCluster(syncTicks: 7, seed: seed)
    let old = try slow.elect()
    let term = old.machine.status.term
    slow.stopped = old
    slow.cluster.cutOff(old)
    #expect(try slow.elect(after: old).machine.status.term <= Term(term.rawValue + 3))
  }

  @Test(arguments: 1...10 as ClosedRange<UInt64>)
  func theRemainingTwoWriteIfOneIsMuchSlower(seed: UInt64) throws {
    let slow = try SlowCluster(syncTicks: 1, seed: seed)
    let old = try slow.elect()
    let others = slow.cluster.nodes.filter { $0 !== old }
    slow.stopped = others[0]
    slow.cluster.cutOff(others[0])
    slow.slowest = (old, 30)
    slow.cluster.put("key", call: 1, at: old)
    slow.pass(ticks: 600)
    slow.cluster.put("key", call: 2, at: others[1])
    slow.pass(ticks: 100)
    #expect(others[1].answers.count { $0.error == nil } == 1)
  }

  @Test func aTransferOfLeadershipSucceeds() throws {
    let slow = try SlowCluster(syncTicks: 7, seed: 1)
    let old = try slow.elect()
    slow.cluster.put("key", call: 1, at: old)
    let target = try #require(old.machine.transferLeadership())
    var transfer = LeadershipTransfer(to: target, patienceNanoseconds: 1_000_000_000)
    var outcome: LeadershipTransfer.Outcome?
    for _ in 0..<100 where outcome == nil {
      slow.pass(ticks: 1)
      outcome = transfer.outcome(old.machine)
    }
    #expect(outcome == .done)
  }
}
