import MartletBase
import MartletServer
import Testing

/// Which members are believed when hashes differ.
@Suite struct HashComparisonTests {
  private static func compare(
    _ hashes: [UInt64],
    of count: Int,
    leader: MemberID? = MemberID(1),
    readReplicas: [UInt64] = []
  ) -> HashComparison {
    let members = hashes.enumerated().map { (member: MemberID(UInt64($0 + 1)), hash: $1) }
    return HashComparison(
      members,
      leader: leader,
      memberCount: count,
      readReplicas: Set(readReplicas.map { MemberID($0) })
    )
  }

  @Test("equal hashes accuse nobody, known from all or from some")
  func equal() {
    #expect(Self.compare([7, 7, 7], of: 3).suspects.isEmpty)
    #expect(Self.compare([7, 7], of: 5).suspects.isEmpty)
    #expect(Self.compare([7], of: 3).suspects.isEmpty)
  }

  @Test("a majority decides, against the leader too")
  func majority() {
    #expect(Self.compare([7, 7, 8], of: 3).suspects == [MemberID(3)])
    #expect(Self.compare([8, 7, 7], of: 3).suspects == [MemberID(1)])
    #expect(Self.compare([8, 7, 7], of: 3).isByMajority)
    #expect(Self.compare([7, 8, 9, 7, 7], of: 5).suspects == [MemberID(2), MemberID(3)])
  }

  @Test("read replicas are judged, but neither prevent nor form a majority")
  func readReplicas() {
    let stopped = Self.compare([7, 7, 8], of: 7, readReplicas: [4, 5, 6, 7])
    #expect(stopped.isByMajority && stopped.suspects == [MemberID(3)])
    let copied = Self.compare([8, 7, 7, 8, 8], of: 5, readReplicas: [4, 5])
    #expect(copied.suspects == [MemberID(1), MemberID(4), MemberID(5)])
    let single = Self.compare([7, 8], of: 2, readReplicas: [2])
    #expect(single.isByMajority && single.suspects == [MemberID(2)])
    #expect(Self.compare([7, 8], of: 3, leader: nil, readReplicas: [2]).suspects.isEmpty)
  }

  @Test("without a majority the leader is believed")
  func split() {
    let verdict = Self.compare([7, 8], of: 3)
    #expect(!verdict.isByMajority)
    #expect(verdict.suspects == [MemberID(2)])
    #expect(Self.compare([7, 8, 8], of: 5).suspects == [MemberID(2), MemberID(3)])
    #expect(Self.compare([7, 8, 9], of: 3).suspects == [MemberID(2), MemberID(3)])
  }

  @Test("where no leader is believed, a majority decides, or all are suspects")
  func leaderless() {
    #expect(Self.compare([8, 7, 7], of: 3, leader: nil).suspects == [MemberID(1)])
    #expect(Self.compare([7, 7], of: 3, leader: nil).suspects.isEmpty)
    for hashes: [UInt64] in [[7, 8], [7, 8, 9]] {
      let verdict = Self.compare(hashes, of: 3, leader: nil)
      #expect(!verdict.isByMajority)
      #expect(verdict.suspects == [.none])
    }
    // A single answer accuses nobody.
    #expect(Self.compare([7], of: 3, leader: nil).suspects.isEmpty)
  }
}
