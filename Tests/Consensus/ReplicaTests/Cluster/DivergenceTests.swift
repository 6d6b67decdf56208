import MartletBase
import MartletProto
import MartletRaft
import MartletReplica
import Testing

/// Member 1 gets an older copy of its directory, and elects a leader with member 2, which has missed the latest writes.
@Suite struct DivergenceTests {
  private static let lostWrites = 8

  /// Returns the cluster with member 0 cut off, and the leader of the other two. `elections` are held, and forgotten, before
  /// the writes that only member 0 keeps.
  private func split(
    compacts: Bool = false,
    elections: Int = 0
  ) throws -> (cluster: RepairingCluster, leader: Int) {
    let cluster = try RepairingCluster {
      if compacts {
        $0.catchUpEntriesMax = 1
        $0.unsealedEntriesMax = 2
      }
    }
    try cluster.pass(ticks: 3)
    #expect(try cluster.put("common"))
    let older = cluster.image(of: 1)
    cluster.cutOff = [2]
    for _ in 0..<elections {
      try cluster.restart(0)
      try cluster.restart(1)
      try elect(0, in: cluster)
    }
    for number in 0..<Self.lostWrites { #expect(try cluster.put("first/\(number)")) }
    try cluster.flush(cluster.lives[0])
    cluster.cutOff = [0]
    try cluster.restart(0)
    try cluster.restart(1, from: older)
    try cluster.restart(2)
    try elect(2, in: cluster)
    return (cluster, 2)
  }

  private func elect(_ number: Int, in cluster: RepairingCluster) throws {
    for _ in 0..<100 where cluster.lives[number].machine.status.role != .leader {
      cluster.lives[number].machine.tick()
      try cluster.settle()
    }
    try #require(cluster.lives[number].machine.status.role == .leader)
  }

  /// With one forgotten election, both histories have a leader of the same term.
  @Test(arguments: [0, 3 * lostWrites], [0, 1])
  func theReturningMemberStopsAndRaisesTheAlarm(writes: Int, elections: Int) throws {
    let (cluster, leader) = try split(elections: elections)
    let revision = cluster.lives[0].machine.revision
    for number in 0..<writes { #expect(try cluster.put("second/\(number)", at: leader)) }
    cluster.cutOff = []
    cluster.lives[0].machine.requestRead(7)
    let before = cluster.lives[0]
    try cluster.pass(ticks: 30)
    let life = cluster.lives[0]
    #expect(life.machine.status.divergence?.leader == cluster.ids[leader])
    #expect(life.machine.status.isCorrupt && life.machine.revision == revision)
    life.machine.requestRead(8)
    try cluster.pass(ticks: 5)
    #expect((before.outputs + life.outputs).allSatisfy { $0.readyReads.isEmpty })
    #expect(cluster.lives[leader].machine.alarms.contains(.init(cluster.ids[0], .corrupt)))
    #expect(try !cluster.put("later", at: leader))
    #expect(cluster.causes.isEmpty)
  }

  @Test(arguments: [0, 1])
  func aSnapshotDoesNotReplaceAnotherHistory(elections: Int) throws {
    let (cluster, leader) = try split(compacts: true, elections: elections)
    let revision = cluster.lives[0].machine.revision
    for number in 0..<5 * Self.lostWrites {
      #expect(try cluster.put("second/\(number)", at: leader))
      try cluster.pass(ticks: 5)
    }
    cluster.cutOff = []
    try cluster.pass(ticks: 30)
    #expect(cluster.snapshotReceivers.contains(0))
    #expect(cluster.lives[0].machine.status.divergence != nil)
    #expect(cluster.lives[0].machine.revision == revision)
  }

  /// Its log has the highest term, so it is elected, and contradicts both other members.
  @Test func theOthersStopIfTheReturningMemberLeads() throws {
    let (cluster, leader) = try split(elections: 3)
    #expect(try cluster.put("second", at: leader))
    cluster.cutOff = []
    for number in 1...2 {
      try cluster.flush(cluster.lives[number])
      try cluster.restart(number)
    }
    try elect(0, in: cluster)
    try cluster.pass(ticks: 60)
    for life in cluster.lives[1...] {
      #expect(life.machine.status.divergence?.leader == cluster.ids[0])
    }
    #expect(cluster.lives.allSatisfy { $0.machine.status.role != .leader })
    for number in 1...2 {
      try cluster.wipe(number, cluster.lives[number].machine.status.divergence?.stateForRepair)
    }
    try cluster.pass(ticks: 80)
    #expect(
      cluster.isHealthy && cluster.lives[1].machine.revision == Revision(Int64(2 + Self.lostWrites))
    )
  }

  @Test func aRepairEndsTheDivergenceAndTheAlarm() throws {
    let (cluster, leader) = try split()
    cluster.cutOff = []
    try cluster.pass(ticks: 30)
    let divergence = try #require(cluster.lives[0].machine.status.divergence)
    try cluster.wipe(0, divergence.stateForRepair)
    try cluster.pass(ticks: 60)
    #expect(try cluster.put("later", at: leader))
    #expect(cluster.isHealthy)
  }

  @Test func theTermHistoryIsBoundedAndSurvivesItsEncoding() {
    var history = TermHistory()
    for index in 2..<2 * UInt64(TermHistory.runsMax + 2) {
      let payload: Payload = index.isMultiple(of: 2) ? .empty : .normal(SharedBytes([1]))
      history.note(Entry(term: Term(index / 2), index: LogIndex(index), payload: payload))
    }
    #expect(history.term(at: LogIndex(3)) == nil && history.term(at: LogIndex(5)) == Term(2))
    #expect(TermHistory(decoding: history.encoded()) == history)
    #expect(TermHistory(decoding: [1, 2, 3]) == TermHistory())
  }
}
