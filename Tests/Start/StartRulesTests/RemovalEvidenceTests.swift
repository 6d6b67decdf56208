import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletStartRules
import Testing

struct RemovalEvidenceTests {
  /// The response of the first member, after the removal of the last `count`.
  private func response(
    removing count: Int,
    from known: MemberTable
  ) throws
    -> Martletpb.ClusterStateResponse
  {
    var table = known
    for member in known.members.suffix(count) { try table.remove(member.id) }
    var state = SuccessionTests.state(of: table.members[0], in: table)
    state.removedIDs = table.removedIDs.map(\.rawValue)
    return state
  }

  @Test(arguments: 2...5)
  func theKeysStayWhileTheRemovedVotersCouldContinue(voters: Int) throws {
    let known = try SuccessionTests.table(voters: voters)
    let own = known.members[voters - 1].id
    for count in 0..<voters {
      let state = try response(removing: count, from: known)
      let isFirm = RemovalEvidence.isFirm(state, for: own, known: known)
      #expect(isFirm == (count > 0 && count * 2 <= voters))
    }
  }

  @Test func onlyAVoterOfTheSameClusterCounts() throws {
    let known = try SuccessionTests.table(voters: 3)
    var foreign = try response(removing: 1, from: known)
    var stranger = foreign
    foreign.clusterID += 1
    stranger.memberID = known.members[2].id.rawValue
    for state in [foreign, stranger] {
      #expect(!RemovalEvidence.isFirm(state, for: known.members[2].id, known: known))
    }
  }
}
