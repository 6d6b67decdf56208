import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica
import MartletStartRules
import Testing

struct SuccessionTests {
  static func table(voters: Int) throws -> MemberTable {
    let list = (1...voters).map { "m\($0)=http://m\($0):1" }.joined(separator: ",")
    return try MemberTable(founding: InitialCluster(list), token: "t")
  }

  static func state(
    of member: Member,
    in table: MemberTable,
    leader: MemberID = .none
  ) -> Martletpb.ClusterStateResponse {
    var state = Martletpb.ClusterStateResponse(clusterID: table.clusterID.rawValue)
    state.memberID = member.id.rawValue
    state.members = table.members.map { Membershippb.Member($0) }
    state.leaderID = leader.rawValue
    return state
  }

  /// The first member is the successor. Any subset of the others runs, and has a leader if it is a quorum.
  @Test(arguments: 2...5, [false, true])
  func itFindsExactlyTheClustersThatCanWrite(voters: Int, isLocked: Bool) throws {
    let table = try Self.table(voters: voters)
    let others = Array(table.members.dropFirst())
    for subset in 0..<1 << others.count {
      let running = others.indices.filter { subset >> $0 & 1 == 1 }.map { others[$0] }
      let canWrite = running.count * 2 > voters
      let reports = running.map {
        Succession.Report(Self.state(of: $0, in: table, leader: canWrite ? running[0].id : .none))
      }
      for removesOthers in [false, true] {
        let found = Succession(
          of: table.members[0].id,
          replacing: table,
          removesOthers: removesOthers
        )
        .predecessor(isLocked ? [] : reports, locked: isLocked ? Set(running.map(\.id)) : [])
        #expect(found?.running == (canWrite ? running : nil))
      }
    }
  }

  @Test func aQuorumWithoutALeaderStopsOnlyWhatWouldNotRemoveIt() throws {
    let table = try Self.table(voters: 3)
    let own = table.members[0].id
    for leader in [MemberID.none, own] {
      let reports = table.members.dropFirst().map {
        Succession.Report(Self.state(of: $0, in: table, leader: leader), listsAddress: true)
      }
      #expect(Succession(of: own, replacing: nil, removesOthers: false).predecessor(reports) != nil)
      #expect(
        Succession(of: own, replacing: table, removesOthers: true).predecessor(reports) == nil
      )
    }
  }

  @Test func aSurvivorWithLaterEntriesOrUnknownOnesCounts() throws {
    let table = try Self.table(voters: 5)
    var ahead = Self.state(of: table.members[1], in: table)
    ahead.appliedIndex = 8
    let succession = Succession(of: table.members[0].id, replacing: table, removesOthers: true)
    #expect(succession.survivors(beyond: LogIndex(7), [.init(ahead)]) == [table.members[1]])
    #expect(succession.survivors(beyond: LogIndex(8), [.init(ahead)]).isEmpty)
    #expect(
      succession.survivors(beyond: LogIndex(8), [], locked: [table.members[2].id]) == [
        table.members[2]
      ]
    )
  }

  @Test func aCopyAtAnotherAddressReplacesNothing() throws {
    let table = try Self.table(voters: 3)
    let leading = Self.state(of: table.members[1], in: table, leader: table.members[1].id)
    let copy = Succession(of: table.members[0].id, replacing: nil, removesOthers: true)
    #expect(copy.predecessor([Succession.Report(leading)]) == nil)
    #expect(copy.predecessor([Succession.Report(leading, listsAddress: true)]) != nil)
  }

  @Test func anotherClusterOrAStandbyAtAFormerAddressIsNoPredecessor() throws {
    let table = try Self.table(voters: 3)
    let other = try Self.table(voters: 1)
    let foreign = Self.state(of: other.members[0], in: other, leader: other.members[0].id)
    var standby = Martletpb.ClusterStateResponse(clusterID: table.clusterID.rawValue)
    standby.members = [Membershippb.Member(Member(id: MemberID(7), peerURLs: ["http://m2:1"]))]
    standby.memberID = 7
    let succession = Succession(of: MemberID(9), replacing: table, removesOthers: false)
    #expect(succession.predecessor([foreign, standby].map { Succession.Report($0) }) == nil)
  }

  @Test func aRemovalIsBelievedUnlessAQuorumOutlastsIt() {
    let leader = MemberID(1)
    let peer = MemberID(2)
    func belief(after seconds: [Int], from sender: MemberID, leader last: MemberID) -> Bool {
      var notices = RemovalNotices(electionTimeout: .seconds(1))
      for second in seconds {
        let believes = notices.believes(peer, leader: leader, now: .seconds(second))
        #expect(!believes)
      }
      return notices.believes(sender, leader: last, now: .seconds(100))
    }
    #expect(belief(after: [], from: peer, leader: .none))
    #expect(belief(after: [0, 2], from: peer, leader: .none))
    #expect(!belief(after: [0, 5], from: peer, leader: .none))
    #expect(belief(after: [0, 5], from: leader, leader: leader))
    #expect(belief(after: [0, 5], from: peer, leader: peer))
  }
}
