import MartletBase
import MartletInternalProto
import MartletProto
import MartletReplica
import Testing

func memberIDs(_ numbers: some Sequence<UInt64>) -> [MemberID] { numbers.map { MemberID($0) } }

/// A poll of the members 1, 2, ... Nil stands for a silent one, and `copies` installed a snapshot at index 5.
func hashPoll(
  _ hashes: [UInt64?],
  copies: [UInt64] = [],
  at point: HashPoll.Point = .index(LogIndex(10))
) -> HashPoll {
  let ballots = zip(UInt64(1)..., hashes).map { number, hash in
    HashPoll.Ballot(
      MemberID(number),
      hash.map(HashPoll.Answer.hash) ?? .unknown("silent"),
      sourceIndex: copies.contains(number) ? LogIndex(5) : nil
    )
  }
  return HashPoll(at: point, ballots)
}

/// Which hash is trusted.
@Suite struct HashPollTests {
  private let three = memberIDs(1...3)

  @Test func aMajorityOfAllVotersDecides() {
    #expect(hashPoll([8, 7, 7]).trustedHash(among: three) == 7)
    #expect(hashPoll([7, nil, 7]).trustedHash(among: three) == 7)
    #expect(hashPoll([7, 8, nil]).trustedHash(among: three) == nil)
    #expect(hashPoll([7, 8, 9]).trustedHash(among: three) == nil)
    #expect(hashPoll([7, 8, 8, nil, nil]).trustedHash(among: memberIDs(1...5)) == nil)
    #expect(hashPoll([7, 7, 8, 8]).trustedHash(among: memberIDs(1...4)) == nil)
  }

  @Test func learnersNeitherPreventNorFormAMajority() {
    #expect(hashPoll([7, 7, 8, nil, nil]).trustedHash(among: three) == 7)
    let copied = hashPoll([8, 7, 7, 8, 8])
    #expect(copied.trustedHash(among: three) == 7)
    #expect(copied.members(differingFrom: 7) == memberIDs([1, 4, 5]))
    #expect(hashPoll([7, 8]).trustedHash(among: memberIDs([1])) == 7)
  }

  @Test func aCopyCountsOnlyWhenAllVotersAgree() {
    #expect(hashPoll([8, 8, 7], copies: [2]).trustedHash(among: three) == nil)
    #expect(hashPoll([8, 8, nil], copies: [2]).trustedHash(among: three) == nil)
    #expect(hashPoll([8, 8, 8], copies: [2, 3]).trustedHash(among: three) == 8)
  }

  @Test func storesAreComparedOnlyAfterTheSameCompaction() {
    let poll = HashPoll(
      at: Revision(9),
      [
        (HashPoll.Ballot(MemberID(2), .hash(7)), Revision(5)),
        (HashPoll.Ballot(MemberID(1), .hash(8)), Revision(6)),
        (HashPoll.Ballot(MemberID(3), .unreadable), nil),
      ]
    )
    #expect(!poll.hasDifference && poll.compared == [MemberID(2)])
    #expect(poll.members(differingFrom: 7) == [MemberID(3)])
    let report = poll.report(isByMajority: false)
    #expect(report.revision == 9 && report.compactRevision == 5)
    #expect(report.hashes.map(\.isUnreadable) == [false, true])
  }

  @Test func admissionBeforeServing() {
    func admission(_ poll: HashPoll, leader: UInt64 = 2) -> HashPoll.Admission {
      poll.admission(of: MemberID(1), voters: three, leader: MemberID(leader))
    }
    #expect(admission(hashPoll([7, nil, nil])) == .uncompared)
    #expect(admission(hashPoll([7, 7, nil])) == .equal)
    #expect(admission(hashPoll([7, 8, 7])) == .othersDiffer)
    #expect(admission(hashPoll([7, 8, 8])) == .outvoted)
    #expect(admission(hashPoll([7, 8, 8], copies: [3])) == .undecided)
    #expect(admission(hashPoll([7, 8, nil]), leader: 1) == .othersDiffer)
    let stores = hashPoll([7, 8, nil], at: .revision(Revision(9), compacted: Revision(5)))
    #expect(admission(stores, leader: 1) == .undecided)
  }
}
