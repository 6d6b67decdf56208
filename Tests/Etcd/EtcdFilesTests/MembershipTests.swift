import MartletBase
import MartletMembership
import MartletReplica
import Testing

@testable import MartletEtcdFiles

/// Learners beyond the first, which etcd accepts since 3.6 if `--max-learners` allows it.
struct MembershipTests {
  private func add(_ id: UInt64, isLearner: Bool = true) -> MembershipChange {
    MembershipChange(.add(peerURLs: ["http://h:\(id)"], isLearner: isLearner), MemberID(id))
  }

  private func promote(_ id: UInt64) -> MembershipChange {
    MembershipChange(.promote, MemberID(id))
  }

  /// The membership after the founder's entry and `changes`, none of which is in the database.
  private func membership(
    _ release: EtcdRelease,
    _ changes: [MembershipChange]
  ) throws -> EtcdMembership {
    var entries: EtcdMembership.Changes = []
    for change in [add(1, isLearner: false)] + changes {
      entries.append((LogIndex(UInt64(entries.count + 1)), .membership(change, name: "")))
    }
    var membership = try EtcdMembership(nil, of: ClusterID(7), path: "wal")
    try membership.apply(entries, EtcdContent(path: "db"), release)
    return membership
  }

  @Test func twoPromotedLearnersAreVoters() throws {
    let found = try membership(.minor6, [add(2), add(3), promote(2), promote(3)])
    #expect(found.members(at: LogIndex(5)).voters.count == 3)
    #expect(found.rejected.isEmpty)
    // The founder commits alone up to the first promotion.
    #expect(found.committed(from: LogIndex(1), upTo: LogIndex(9), in: MemberID(1)) == LogIndex(4))
    #expect(found.committed(from: LogIndex(4), upTo: LogIndex(9), in: MemberID(1)) == LogIndex(4))
  }

  @Test func aSecondLearnerIsRejectedByOlderReleases() throws {
    let found = try membership(.older, [add(2), add(3)])
    #expect(found.members(at: LogIndex(3)).learners.map(\.id) == [MemberID(2)])
    #expect(found.rejected == [LogIndex(3)])
  }

  @Test func aSecondLearnerWithoutEvidenceIsRefused() {
    #expect(throws: MigrationError.self) { try membership(.minor6, [add(2), add(3)]) }
  }
}
