import MartletBase
import MartletMembership
import MartletRaft
import MartletReplica
import Testing

/// Members that are added under a name, and read replicas.
struct MemberRoleTests {
  private static func named(
    _ name: String,
    _ id: UInt64,
    isReadReplica: Bool = true
  ) -> MembershipChange {
    MembershipChange(
      .addNamed(name: name, peerURLs: ["http://h\(id):1"], isReadReplica: isReadReplica),
      MemberID(id),
      learnersMax: 0
    )
  }

  private static func clusterWithRoles() throws -> (DirectCluster, leader: DirectCluster.Node) {
    let cluster = try DirectCluster()
    let leader = try cluster.elect()
    cluster.pass(ticks: 3)
    return (cluster, leader)
  }

  /// Proposes a change and returns its error.
  private static func outcome(
    of change: MembershipChange,
    at node: DirectCluster.Node,
    _ cluster: DirectCluster
  ) throws -> RequestError? {
    let call = UInt64(node.answers.count + 1)
    var batch = ProposalBatch(epoch: node.epoch)
    batch.append(change, handle: RequestHandle(loop: 0, call: call))
    node.propose(batch.take(), call: call, isMembership: true)
    cluster.pass(ticks: 3)
    return try #require(node.answers.first { $0.call == call }).error
  }

  @Test func aNameIsGivenOnlyOnce() throws {
    let (cluster, _) = try Self.clusterWithRoles()
    let node = cluster.followers[0]
    #expect(try Self.outcome(of: Self.named("r", 7), at: node, cluster) == nil)
    #expect(try Self.outcome(of: Self.named("r", 8), at: node, cluster) == .memberNameExists)
    #expect(try Self.outcome(of: Self.named("m1", 8), at: node, cluster) == .memberNameExists)
    #expect(try Self.outcome(of: Self.named("r", 7), at: node, cluster) == .memberIDExists)
    for name in ["", "a=b", "a,b", "a\nb", String(repeating: "x", count: 256)] {
      #expect(try Self.outcome(of: Self.named(name, 8), at: node, cluster) == .badMemberName)
    }
    let removal = MembershipChange(.remove, MemberID(7))
    #expect(try Self.outcome(of: removal, at: node, cluster) == nil)
    #expect(try Self.outcome(of: Self.named("r", 8), at: node, cluster) == nil)
    for other in cluster.nodes { #expect(other.machine.members[MemberID(8)]?.knownName == "r") }
    #expect(Self.named("r", 8).isInEffect(in: node.machine.members))
    #expect(!Self.named("s", 8).isInEffect(in: node.machine.members))
  }

  @Test func readReplicasAreNeitherCountedNorPromoted() throws {
    let (cluster, leader) = try Self.clusterWithRoles()
    for id: UInt64 in 1...4 {
      #expect(try Self.outcome(of: Self.named("r\(id)", id), at: leader, cluster) == nil)
    }
    let learner = MembershipChange(
      .add(peerURLs: ["http://l:1"], isLearner: true),
      MemberID(9),
      learnersMax: 1
    )
    #expect(try Self.outcome(of: learner, at: leader, cluster) == nil)
    let promotion = MembershipChange(.promote, MemberID(1))
    #expect(try Self.outcome(of: promotion, at: leader, cluster) == .readReplicaNotPromotable)
    #expect(leader.machine.members.promotableLearners.map(\.id) == [MemberID(9)])
  }

  @Test func rolesAreEncodedOnlyWhenTheyAreSet() throws {
    var table = MemberTable(clusterID: ClusterID(7))
    try table.add(Member(id: MemberID(1), peerURLs: ["http://h:1"]))
    let member: [UInt8] = [0x08, 1, 0x1a, 10] + Array("http://h:1".utf8)
    #expect(table.encoded() == [0x08, 7, 0x12, 14] + member + [0x78, 1])
    try Self.named("r", 2).make(in: &table)
    try Self.named("j", 3, isReadReplica: false).make(in: &table)
    let decoded = try MemberTable(decoding: table.encoded())
    #expect(decoded == table)
    #expect(decoded.members.map(\.isReadReplica) == [false, true, false])
    #expect(decoded.members.map(\.reservedName) == ["", "r", "j"])
  }

  @Test func aReadReplicaThatContinuesAloneBecomesAVoter() throws {
    var members = try MemberTable(founding: InitialCluster("a=http://a:1"), token: "t")
    let voter = members.members[0].id
    let own = MemberID(9)
    try Self.named("r", 9).make(in: &members)
    var restored = RestoredState(confState: ConfState(voters: [voter], learners: [own]))
    _ = try Recovery.forceNewCluster(of: own, members: members, &restored)
    let after = Recovery.membership(through: restored.hardState.commit, from: members, restored)
    #expect(after.state == ConfState(voters: [own]))
    #expect(after.table.members.map(\.isReadReplica) == [false])
  }
}
