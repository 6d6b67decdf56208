import MartletBase
import MartletRaft
import Testing

/// Member 1 has committed five entries, of terms 1, 1, 2, 2, 2.
@Suite struct DivergenceRuleTests {
  private func follower(compactedThrough index: UInt64 = 0) throws -> RaftNode {
    var node = try makeNode(terms: [1, 1, 2, 2, 2], commit: 5)
    _ = node.drain()
    node.compact(through: LogIndex(index))
    try node.step(makeMessage(.heartbeat, term: 3))
    _ = node.drain()
    return node
  }

  private static func snapshot(index: UInt64, term: UInt64) -> RaftMessage {
    var message = makeMessage(.snapshot, term: 3)
    let voters = ConfState(voters: (UInt64(1)...3).map { MemberID($0) })
    message.snapshot = LogMark(index: LogIndex(index), term: Term(term), confState: voters)
    return message
  }

  private static let contradictions: [RaftMessage] = [
    makeMessage(
      .app,
      term: 3,
      index: 2,
      logTerm: 1,
      commit: 3,
      entries: makeEntries([3], after: 2)
    ),
    makeMessage(.app, term: 3, index: 3, logTerm: 3, commit: 3),
    makeMessage(.app, term: 3, index: 5, logTerm: 3, commit: 9),
    makeMessage(.app, term: 3, index: 8, logTerm: 1, commit: 9),
    makeMessage(.heartbeat, term: 3, logTerm: 3, commit: 5),
    makeMessage(.heartbeat, term: 3, logTerm: 1, commit: 8),
    makeMessage(.readIndexResp, term: 3, index: 3),
    makeMessage(.readIndexResp, term: 3, index: 5),
    snapshot(index: 3, term: 3),
    snapshot(index: 8, term: 1),
  ]

  @Test(arguments: contradictions.indices, [0, 5] as [UInt64])
  func aContradictionSilencesTheMember(number: Int, compacted: UInt64) throws {
    var node = try follower(compactedThrough: compacted)
    #expect(throws: RaftError.conflictsWithCommitted) { try node.step(Self.contradictions[number]) }
    #expect(node.divergence?.own == LogPosition(term: Term(2), index: LogIndex(5)))
    try node.step(makeMessage(.heartbeat, term: 3))
    try node.step(
      makeMessage(.app, term: 3, index: 5, logTerm: 2, entries: makeEntries([3], after: 5))
    )
    try node.step(makeMessage(.readIndexResp, term: 3, index: 6))
    node.requestReadIndex(1)
    #expect(node.keepAlives.isEmpty == true)
    try node.step(makeMessage(.vote, from: 3, term: 4, index: 9, logTerm: 3))
    for _ in 0..<100 { node.tick() }
    let sent = node.drain()
    #expect(sent.isEmpty)
    #expect(node.lastIndex == LogIndex(5))
    #expect(node.hasLostEntries == false)
  }

  @Test func anEntryThatTheLeaderHasNotCommittedIsOnlyRejected() throws {
    var node = try follower()
    #expect(throws: RaftError.conflictsWithCommitted) {
      try node.step(
        makeMessage(
          .app,
          term: 3,
          index: 2,
          logTerm: 1,
          commit: 2,
          entries: makeEntries([3], after: 2)
        )
      )
    }
    let sent = node.drain()
    #expect(sent.isEmpty)
    #expect(node.divergence == nil)
  }

  @Test(arguments: [0, 5] as [UInt64])
  func oldAppendsOfTheSameHistoryAreAcknowledged(compacted: UInt64) throws {
    var node = try follower(compactedThrough: compacted)
    let entries = makeEntries([1, 2, 2, 2, 3], after: 1)
    try node.step(makeMessage(.app, term: 3, index: 1, logTerm: 1, commit: 6, entries: entries))
    let sent = node.drain()
    #expect(sent.map(\.index) == [LogIndex(5)])
  }

  @Test func aReadIndexBelowAnEarlierCommitIsAContradiction() throws {
    var node = try makeNode(terms: [1, 1, 2, 2, 2], commit: 5)
    try node.step(makeMessage(.heartbeat, term: 2))
    try node.step(makeMessage(.readIndexResp, term: 2, index: 4, commit: 4))
    #expect(throws: RaftError.conflictsWithCommitted) {
      try node.step(makeMessage(.readIndexResp, term: 2, index: 4, commit: 5))
    }
    #expect(node.divergence?.leader == MemberID(2))
  }

  @Test func onlyTheLeaderOfATermClaimsAllItsEntries() throws {
    var node = try makeNode(terms: [1])
    try node.lead()
    _ = node.drain()
    node.stepDown()
    node.campaign()
    let own = node.drain().filter { $0.kind == .vote }
    #expect(own.map(\.hasWholeTerm) == [true, true])
    try node.step(makeMessage(.heartbeat, term: 9))
    node.campaign()
    let later = node.drain().filter { $0.kind == .vote }
    #expect(later.map(\.hasWholeTerm) == [false, false])
  }
}
