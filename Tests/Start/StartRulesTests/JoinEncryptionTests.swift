import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica
import MartletStartRules
import Testing

struct JoinEncryptionTests {
  /// The peer that requires a key is not the most advanced one.
  @Test(arguments: [false, true], [false, true])
  func oneEncryptedPeerKeepsOutAMemberWithoutAKey(joins: Bool, hasKey: Bool) throws {
    let cluster = try InitialCluster("a=http://a:1,b=http://b:1,c=http://c:1")
    let table = try MemberTable(founding: cluster, token: "t")
    let id: MemberID = try #require(table.member(named: "a")).id
    var flags = StartFlags(.managed, name: "a", path: "data")
    flags.initialCluster = cluster
    flags.founding = joins ? nil : table
    flags.joins = joins
    flags.hasEncryptionKey = hasKey
    var facts = StartFacts(flags, DirectoryFacts(.empty))
    facts.responses = [false, true].map { (requiresKey: Bool) in
      var state = Martletpb.ClusterStateResponse()
      state.clusterID = table.clusterID.rawValue
      state.members = table.members.map { (listed: Member) in
        var member: Member = listed
        member.name = ""
        return Membershippb.Member(member)
      }
      state.appliedIndex = requiresKey ? 1 : 2
      state.requiresEncryption = requiresKey
      return PeerResponse(state, ids: ["a": id])
    }
    let step: StartStep? = try? facts.nextStep()
    #expect((step != nil) == hasKey)
  }
}
