import MartletBase
import MartletEtcdFiles
import MartletMembership
import MartletOfflineTools
import Testing

struct ReturnChoiceTests {
  private func origin(_ member: Member, _ index: UInt64) -> SnapshotOrigin {
    SnapshotOrigin(
      clusterID: ClusterID(7),
      memberID: member.id,
      term: Term(1),
      index: LogIndex(index)
    )
  }

  /// Each member sees other snapshots: some are missing, and some are from before the last writes.
  @Test(arguments: 1...5)
  func noQuorumFormsWithoutAnAcknowledgedWrite(size: Int) {
    var random = SeededGenerator(seed: 1)
    let members = (1...size).map {
      Member(
        id: MemberID(UInt64($0)),
        name: "m\($0)",
        peerURLs: [],
        clientURLs: [],
        isLearner: false
      )
    }
    var quorumCount = 0
    for _ in 0..<500 {
      let ends = members.map { _ in UInt64.random(in: 3...5, using: &random) }
      let committed = ends.sorted(by: >)[size / 2]
      var choices: [SnapshotOrigin] = []
      for (own, end) in zip(members, ends) {
        let absent = members.filter { $0.id != own.id && random.next() % 4 == 0 }.map(\.name)
        let seen = zip(members, ends).filter { _ in random.next() % 16 != 0 }.map {
          ReturnChoice.Candidate(origin: origin($0, $1 - random.next() % 3), members: members)
        }
        let choice = try? ReturnChoice(
          among: seen,
          absent: absent,
          own: origin(own, end),
          server: .martlet
        )
        if let snapshot = choice?.snapshot { choices.append(snapshot) }
      }
      for cluster in Dictionary(grouping: choices, by: \.nextClusterID).values
      where cluster.count > size / 2 {
        quorumCount += 1
        #expect(cluster.allSatisfy { $0.index.rawValue >= committed })
      }
    }
    #expect(quorumCount > 20)
  }
}
