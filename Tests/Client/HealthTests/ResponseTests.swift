import MartletJSON
import MartletProto
import Testing

@testable import MartletHealth

@Suite struct ResponseTests {
  @Test func aReportWithEveryKindOfMember() {
    func member(_ id: UInt64, _ name: String, isLearner: Bool = false) -> Martletpb.ListedMember {
      .init(member: .init(id: id, name: name, isLearner: isLearner), reservedName: "reserved")
    }
    var replica = member(4, "d", isLearner: true)
    replica.isReadReplica = true
    let view = ClusterView(
      Martletpb.ClusterReportResponse(members: [
        .init(listed: member(1, "a"), isReachable: true, report: .init(), version: "0.8.0"),
        .init(listed: member(2, "b"), isReachable: true),
        .init(listed: member(3, "", isLearner: true), failure: "refused"),
        .init(listed: replica, failure: "refused", unreachableSeconds: 5, wasNeverReached: true),
      ])
    )
    #expect(view.members.map(\.name) == ["a", "b", "reserved", "d"])
    #expect(view.members.map(\.role) == [.voter, .voter, .learner, .readReplica])
    #expect(view.members.map(\.state) == [.up, .up, .notStarted, .down])
    #expect(view.members.map(\.version) == ["Martlet 0.8.0", "", "", ""])
    #expect(view.members[3].downTime == "at least 5 seconds")
  }

  @Test func etcdTellsOfItsPeersOnlyInItsMetrics() {
    let page = """
      # HELP etcd_server_has_leader 0
      etcd_network_active_peers{Local="a",Remote="b"} 1
      etcd_network_active_peers{Local="a",Remote="c"} 0
      etcd_server_has_leader 1
      etcd_server_id{server_id="a"} 1
      etcd_server_quota_backend_bytes 2.147483648e+09
      """
    var status = Etcdserverpb.StatusResponse(header: .init(memberID: 10), version: "3.5.16")
    status.errors = ["etcdserver: no leader", "memberID:11 alarm:NOSPACE "]
    let list = (10...13).map { Etcdserverpb.Member(id: $0, name: "m\($0)") }
    func view(_ page: String) -> ClusterView {
      let metrics = HealthMetrics(Array(page.utf8))
      return ClusterView(status, members: list, metrics: metrics, isQuorumConfirmed: true)
    }
    #expect(view(page).members.map(\.state) == [.up, .up, .down, .down])
    #expect(view(page).observer?.report?.quotaBytes == 1 << 31)
    #expect(view(page).observer?.version == "etcd 3.5.16")
    #expect(view(page).alarms == [.init(memberID: 11, alarm: .nospace)])
    #expect(
      view("etcd_server_has_leader 0").members.map(\.state) == [.up, .unknown, .unknown, .unknown]
    )
  }

  @Test func martletBehindTheProxyOfEtcdIsNotTakenForEtcd() {
    var status = Etcdserverpb.StatusResponse(header: .init(memberID: 10), version: "3.7.4")
    status.dbSize = 900
    status.dbSizeInUse = 100
    let metrics = HealthMetrics(Array("etcd_server_id{server_id=\"a\"} 1\nmartlet_lagging 0".utf8))
    let list = [Etcdserverpb.Member(id: 10, name: "a")]
    let view = ClusterView(status, members: list, metrics: metrics, isQuorumConfirmed: true)
    #expect(view.observer?.version == "" && view.observer?.report?.dbBytesInUse == 100)
  }

  @Test(arguments: [Int64.min, -1, 0, 1, .max], [true, false])
  func extremeFiguresDoNotCrash(_ figure: Int64, _ hasQuorum: Bool) {
    let view = ClusterView("a", "b", "c") {
      $0.stop(2)
      $0.isQuorumConfirmed = hasQuorum
      $0.members[2].downSeconds = figure
      $0.members[1].report = .init(
        appliedIndex: UInt64(truncatingIfNeeded: figure),
        dbBytesInUse: figure,
        quotaBytes: 1,
        diskFreeBytes: figure,
        certificates: [.init(expires: figure, needsAttention: true)],
        clock: figure
      )
    }
    for assessment in [
      Assessment(view), Assessment(ClusterView(Martletpb.ClusterReportResponse())),
    ] {
      #expect(assessment.health != .healthy && assessment.text().hasPrefix(assessment.verdict))
      #expect(assessment.json.text().hasPrefix(#"{"health":"#))
    }
  }

  @Test func aMajorityFailsAfterTheQuorumWasConfirmed() {
    let view = ClusterView("a", "b", "c") { $0.stop(1, 2) }
    #expect(Assessment(view).verdict == "Degraded: b and c are down; the quorum may be lost")
  }

  @Test func theLayoutOfTheText() {
    let view = ClusterView("a", "b", "c") {
      $0.stop(2)
      $0.featureLevel = 8
    }
    let expected = """
      Degraded: c has been down for 4 minutes; one more failure stops writes

      MEMBER  ID  ROLE      STATE               APPLIED  PEER URL
      a       65  leader    up                  50000    http://10.0.0.1:2380
      b       66  follower  up                  50000    http://10.0.0.2:2380
      c       67  voter     down for 4 minutes  -        http://10.0.0.3:2380

      Alarms        none
      Space         a: 20 MB of 2.0 GB (1 %), 40 GB free on disk
                    b: 20 MB of 2.0 GB (1 %), 40 GB free on disk
      Certificates  none
      Versions      Martlet 0.8.0 on a and b
                    feature level 8

      Warning: c has been down for 4 minutes (connection refused)
        - Start it. If it is running, check the network from a to http://10.0.0.3:2380.
        - If its machine or its disk is lost, replace it:
            martletctl member replace c
        Code: member-down
      """
    #expect(Assessment(view).text() == expected)
  }
}
