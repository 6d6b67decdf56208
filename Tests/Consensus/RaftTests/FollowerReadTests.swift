import MartletBase
import MartletRaft
import Testing

/// The conditions under which a leader responds to a follower's read without a round of heartbeats.
struct FollowerReadTests {
  /// A leader of term 1 whose first entry is committed.
  private func makeLeader(voters: ClosedRange<UInt64> = 1...3) throws -> RaftNode {
    var node = try makeNode(voters: voters)
    node.campaign()
    _ = node.drain()
    for peer in voters.dropFirst() { try node.step(makeMessage(.voteResp, from: peer, term: 1)) }
    _ = node.drain()
    for peer in voters.dropFirst() {
      try node.step(makeMessage(.appResp, from: peer, term: 1, index: 1))
    }
    _ = node.drain()
    return node
  }

  /// The kinds of the messages that the node sends to the member that asks.
  private func ask(
    _ node: inout RaftNode,
    from peer: UInt64 = 2,
    term: UInt64 = 1,
    isMarked: Bool = true,
    commit: UInt64 = 1
  ) throws -> [RaftMessage.Kind] {
    let mark = isMarked ? term : 0
    try node.step(
      makeMessage(.readIndex, from: peer, term: term, logTerm: mark, commit: commit, context: 7)
    )
    return node.drain().filter { $0.to == MemberID(peer) }.map(\.kind)
  }

  @Test(arguments: 2...5 as ClosedRange<UInt64>)
  func theLeaderAndTheFollowerMustBeAQuorum(voterCount: UInt64) throws {
    var node = try makeLeader(voters: 1...voterCount)
    let sent = try ask(&node)
    #expect(sent == [voterCount <= 3 ? .readIndexResp : .heartbeat])
  }

  @Test func aFollowerThatLacksTheCommitIndexGetsItFirst() throws {
    var node = try makeLeader()
    let sent = try ask(&node, commit: 0)
    #expect(sent == [.heartbeat, .readIndexResp])
  }

  @Test func aRequestWithoutTheMarkTakesARound() throws {
    var node = try makeLeader()
    let sent = try ask(&node, isMarked: false)
    #expect(sent == [.heartbeat])
  }

  @Test func aRequestOfAnotherTermGetsNoResponse() throws {
    var node = try makeLeader()
    let sent = try ask(&node, term: 2)
    #expect(sent.isEmpty)
  }

  @Test func aNewLeaderFirstCommitsAnEntry() throws {
    var node = try makeNode()
    try node.lead()
    _ = node.drain()
    let sent = try ask(&node)
    #expect(sent.isEmpty)
  }

  @Test func aPendingMembershipChangeAndALearnerTakeARound() throws {
    var node = try makeLeader()
    try node.propose(ConfChange(.addLearner, MemberID(4)))
    _ = node.drain()
    let duringChange = try ask(&node)
    try node.step(makeMessage(.appResp, term: 1, index: 2))
    _ = node.drain()
    let afterChange = try ask(&node, commit: 2)
    let fromLearner = try ask(&node, from: 4, commit: 2)
    #expect(duringChange == [.heartbeat] && afterChange == [.readIndexResp])
    #expect(fromLearner == [.heartbeat])
  }

  @Test func aRequestConfirmsNoOtherRead() throws {
    var node = try makeLeader()
    node.requestReadIndex(1)
    _ = node.drain()
    try node.step(makeMessage(.readIndex, term: 1, logTerm: 1, commit: 1, context: 1))
    let ready = node.ready()
    #expect(ready.readStates.isEmpty && ready.messages.map(\.kind) == [.readIndexResp])
  }

  @Test(arguments: [nil, .unknown, RepairState(term: Term(1), last: nil)] as [RepairState?])
  func aMemberUnderRepairDoesNotMarkItsRequests(repair: RepairState?) throws {
    var restored = RestoredState()
    restored.confState = ConfState(voters: [MemberID(1), MemberID(2), MemberID(3)])
    restored.repair = repair
    let configuration = RaftConfiguration(id: MemberID(1))
    var node = try RaftNode(configuration: configuration, restored: restored, seed: 1)
    try node.step(makeMessage(.heartbeat, term: 5))
    node.requestReadIndex(1)
    let marks = node.drain().filter { $0.kind == .readIndex }.map(\.logTerm)
    #expect(marks == [repair == nil ? Term(5) : .zero])
  }
}
