import MartletBase
import MartletRaft
import Testing

/// The rules for a member that has lost its files, numbered as in `REPAIR.md`.
@Suite("Repair")
struct RepairTests {
  private static func position(_ term: UInt64, _ index: UInt64) -> LogPosition {
    LogPosition(term: Term(term), index: LogIndex(index))
  }

  /// The member was in term 5, and its log ended with entry 10 of term 4.
  private static let known = RepairState(term: Term(5), last: position(4, 10))

  /// Member 1 with empty files.
  private func makeEmpty(_ state: RepairState, term: UInt64 = 0) throws -> RaftNode {
    var restored = RestoredState(hardState: HardState(term: Term(term), vote: .none, commit: .zero))
    restored.awaitsSnapshot = true
    restored.repair = state
    var configuration = RaftConfiguration(id: MemberID(1))
    configuration.checkQuorum = false
    return try RaftNode(configuration: configuration, restored: restored, seed: 1)
  }

  private func isGranted(
    _ node: inout RaftNode,
    _ kind: RaftMessage.Kind = .vote,
    from: UInt64 = 2,
    term: UInt64,
    last: (term: UInt64, index: UInt64)
  ) throws -> Bool {
    try node.step(makeMessage(kind, from: from, term: term, index: last.index, logTerm: last.term))
    return node.drain().contains { ($0.kind == .voteResp || $0.kind == .preVoteResp) && !$0.reject }
  }

  private func install(_ node: inout RaftNode, term: UInt64, at last: LogPosition) throws {
    var message = makeMessage(.snapshot, term: term)
    let voters = ConfState(voters: [1, 2, 3].map { MemberID($0) })
    message.snapshot = LogMark(index: last.index, term: last.term, confState: voters)
    try node.step(message)
    _ = node.drain()
  }

  private func campaigns(_ node: inout RaftNode) -> Bool {
    for _ in 0..<30 { node.tick() }
    return node.drain().contains { $0.kind == .preVote }
  }

  /// Lets the node hear from member 2 as the leader, and returns the context of its request for a confirmation.
  private func request(_ node: inout RaftNode, term: UInt64) throws -> UInt64 {
    try node.step(makeMessage(.heartbeat, term: term, commit: 7, context: 3))
    try node.step(makeMessage(.app, term: term))
    node.tick()
    let sent = node.drain()
    #expect(sent.map(\.kind) == [.readIndex])
    return try #require(sent.first).context
  }

  @Test("1: no vote and no acknowledgement in the term of the loss")
  func nextTerm() throws {
    var node = try makeEmpty(Self.known)
    #expect(try isGranted(&node, term: 5, last: (5, 99)) == false)
    try node.step(makeMessage(.heartbeat, term: 5, commit: 10))
    let sent = node.drain()
    #expect(sent.map(\.term) == [Term(6)] && sent.map(\.context) == [RaftMessage.contextRepair])
    #expect(node.hasLostEntries == false)
    #expect(try makeEmpty(Self.known, term: 9).term == Term(9))
  }

  @Test("1: the leader forgets the acknowledgements, and campaigns at once if it knows why")
  func leaderStartsAgain() throws {
    for context in [RaftMessage.contextRepair, 0] {
      var leader = try makeNode(voters: 1...5)
      try leader.lead()
      try leader.step(makeMessage(.voteResp, from: 3, term: 1))
      _ = leader.drain()
      try leader.step(makeMessage(.appResp, term: 1, index: 1))
      try leader.step(makeMessage(.appResp, term: 2, context: context))
      let votes = leader.drain().filter { $0.kind == .vote }
      #expect(votes.count == (context == 0 ? 0 : 4))
      #expect(votes.allSatisfy { $0.context == RaftMessage.contextTransfer })
      if context == 0 { leader.campaign() }
      _ = leader.drain()
      for voter: UInt64 in [3, 4] { try leader.step(makeMessage(.voteResp, from: voter, term: 3)) }
      // An acknowledgement from before the loss arrives late.
      try leader.step(makeMessage(.appResp, term: 1, index: 1))
      #expect(leader.progress.map(\.match.rawValue) == [1, 0, 0, 0, 0])
    }
  }

  @Test("1: a healthy follower's response to the leader's previous term causes no snapshot")
  func lateResponseOfAFollower() throws {
    var leader = try makeNode(terms: [1, 1, 1], commit: 3)
    _ = leader.drain()
    let voters = ConfState(voters: [1, 2, 3].map { MemberID($0) })
    leader.snapshotAvailable(LogMark(index: LogIndex(3), term: Term(1), confState: voters))
    leader.compact(through: LogIndex(2))
    try leader.lead()
    _ = leader.drain()
    // An append of term 1 has reached member 2 after its vote.
    try leader.step(makeMessage(.appResp, term: 2, index: 0))
    #expect(leader.drain().allSatisfy { $0.kind != .snapshot })
    try leader.step(makeMessage(.appResp, term: 2, index: 4))
    #expect(leader.progress[1].state == .replicate)
  }

  @Test("A member that rejects several appends gets one snapshot, and another if that fails")
  func oneSnapshotAtATime() throws {
    var leader = try makeNode()
    try leader.lead()
    _ = leader.drain()
    try leader.step(makeMessage(.appResp, from: 3, term: 1, index: 1))
    _ = leader.drain()
    let voters = ConfState(voters: [1, 2, 3].map { MemberID($0) })
    leader.snapshotAvailable(LogMark(index: LogIndex(1), term: Term(1), confState: voters))
    for _ in 0..<2 {
      for _ in 0..<3 { try leader.step(makeMessage(.appResp, term: 1, reject: true)) }
      #expect(leader.drain().count { $0.kind == .snapshot } == 1)
      leader.reportSnapshot(MemberID(2), success: false)
    }
  }

  @Test("2: votes go by the floor", arguments: [RaftMessage.Kind.vote, .preVote])
  func floor(kind: RaftMessage.Kind) throws {
    var node = try makeEmpty(Self.known)
    #expect(node.repairStatus == .awaitingLeader)
    #expect(try isGranted(&node, kind, term: 7, last: (3, 50)) == false)
    #expect(try isGranted(&node, kind, term: 7, last: (4, 9)) == false)
    let status = RepairStatus.rejectingCandidate(
      MemberID(2),
      last: Self.position(4, 9),
      floor: Self.position(4, 10)
    )
    #expect(node.repairStatus == status)
    #expect(try isGranted(&node, kind, term: 7, last: (4, 10)))
  }

  @Test("2: without the end of the log, only a later term will do")
  func termOnly() throws {
    var node = try makeEmpty(RepairState(term: Term(5), last: nil))
    #expect(try isGranted(&node, term: 7, last: (5, 1 << 40)) == false)
    #expect(try isGranted(&node, term: 7, last: (6, 1)))
  }

  @Test("3: a member campaigns only when its log has reached the floor")
  func campaign() throws {
    var node = try makeEmpty(Self.known)
    try install(&node, term: 6, at: Self.position(4, 9))
    #expect(node.repairStatus == .catchingUp(leader: MemberID(2)))
    try node.step(makeMessage(.timeoutNow, term: 6))
    #expect(node.role == .follower)
    #expect(campaigns(&node) == false)
    let entries = makeEntries([4], after: 9)
    try node.step(makeMessage(.app, term: 6, index: 9, logTerm: 4, entries: entries))
    #expect(campaigns(&node) == true)
  }

  @Test("4: a member that knows nothing joins no quorum before two confirmations")
  func confirmations() throws {
    var node = try makeEmpty(.unknown)
    #expect(try isGranted(&node, term: 2, last: (2, 99)) == false)
    let nonce = try request(&node, term: 5)
    // A response to a request from before the loss confirms nothing.
    try node.step(makeMessage(.readIndexResp, term: 5, context: nonce ^ 1))
    #expect(node.term == Term(5))
    for _ in 0..<2 { try node.step(makeMessage(.readIndexResp, term: 5, context: nonce)) }
    #expect(node.term == Term(6) && node.repairStatus == .awaitingConfirmation)
    // It may have voted in this term already, for a candidate that the quorum had not heard of.
    #expect(try isGranted(&node, from: 3, term: 7, last: (6, 99)) == false)
    try install(&node, term: 7, at: Self.position(7, 100))
    #expect(node.lastIndex == .zero)
    let second = try request(&node, term: 7)
    try node.step(makeMessage(.readIndexResp, term: 7, context: second))
    #expect(node.repairStatus == .awaitingSnapshot(leader: MemberID(2)))
    #expect(node.vote == MemberID(2))
    #expect(try isGranted(&node, from: 3, term: 8, last: (5, 99)) == false)
    #expect(try isGranted(&node, from: 3, term: 8, last: (7, 100)))
  }

  @Test("5: an applied entry of a later term ends the repair, even below the floor's index")
  func finish() throws {
    var node = try makeEmpty(Self.known)
    try install(&node, term: 6, at: Self.position(5, 3))
    let entries = makeEntries([6], after: 3)
    try node.step(makeMessage(.app, term: 6, index: 3, logTerm: 5, commit: 3, entries: entries))
    _ = node.drain()
    #expect(node.isRepairCaughtUp == false)
    try node.step(makeMessage(.heartbeat, term: 6, commit: 4))
    _ = node.drain()
    #expect(node.isRepairCaughtUp == true)
  }

  @Test("A second repair keeps the stricter bounds")
  func interrupted() throws {
    let node = try makeEmpty(Self.known)
    #expect(node.stateForRepair == .bounded(term: Term(6), floor: Self.position(4, 10)))
    #expect(try makeEmpty(.unknown).stateForRepair == .unknown)
    #expect(RepairState.unknown.merged(with: Self.known) == .unknown)
    #expect(RepairState(term: nil, last: Self.position(1, 1)) == .unknown)
  }

  @Test("A leader leaves out the entries that only it could have committed")
  func leadersFloor() throws {
    var node = try makeNode(terms: [1, 1])
    try node.lead()
    _ = node.drain()
    // An earlier leader may have committed the entries of term 1.
    #expect(node.stateForRepair == .bounded(term: Term(2), floor: Self.position(2, 3)))
    try node.step(makeMessage(.appResp, term: 2, index: 3))
    try node.propose([SharedBytes([1])])
    #expect(node.stateForRepair == .bounded(term: Term(2), floor: Self.position(2, 3)))
    node.stepDown()
    #expect(node.stateForRepair == .bounded(term: Term(2), floor: Self.position(2, 4)))
  }

  @Test("A heartbeat reveals an older log", arguments: [(3, 0), (2, 2)] as [(UInt64, UInt64)])
  func olderCopy(commit: UInt64, logTerm: UInt64) throws {
    var node = try makeNode(terms: [1, 1])
    try node.step(makeMessage(.heartbeat, term: 2, logTerm: 1, commit: 1))
    #expect(throws: RaftError.beyondLog) {
      try node.step(makeMessage(.heartbeat, term: 2, logTerm: logTerm, commit: commit))
    }
    #expect(node.commit == LogIndex(1))
    #expect(node.hasLostEntries == true)
    #expect(node.stateForRepair == .unknown)
  }
}
