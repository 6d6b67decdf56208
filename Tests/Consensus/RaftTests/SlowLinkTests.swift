import MartletBase
import MartletRaft
import Testing

/// Heartbeats overtake large entries on a slow link, and their responses must not add to its load.
struct SlowLinkTests {
  /// A leader with three large entries after its empty one, of which only one may be in flight.
  private func makeLeader(terms: [UInt64]) throws -> RaftNode {
    var node = try makeNode(terms: terms, term: 1) {
      $0.messageBytesMax = 100_000
      $0.inflightBytesMax = 60_000
    }
    try node.lead()
    for _ in 0..<3 {
      _ = try node.propose([SharedBytes([UInt8](repeating: 1, count: 60_000))])
    }
    _ = node.drain()
    return node
  }

  /// The number of entries in each append that follows a response of member 2.
  private func appends(
    _ node: inout RaftNode,
    after kind: RaftMessage.Kind,
    index: UInt64 = 0
  ) throws -> [Int] {
    try node.step(makeMessage(kind, term: 2, index: index))
    return node.drain().filter { $0.kind == .app && $0.to == MemberID(2) }.map(\.entries.count)
  }

  @Test func largeEntriesAreRepeatedOnlyWhenTheyAreMissing() throws {
    var node = try makeLeader(terms: [1])
    #expect(try appends(&node, after: .heartbeatResp) == [0])
    #expect(try appends(&node, after: .appResp, index: 1) == [2])
    #expect(try appends(&node, after: .heartbeatResp) == [0])
    #expect(try appends(&node, after: .appResp, index: 3) == [1])
  }

  @Test func anEmptyLogIsProbedWithOneEntry() throws {
    var node = try makeLeader(terms: [])
    #expect(try appends(&node, after: .heartbeatResp) == [1])
  }
}
