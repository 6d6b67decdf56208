import MartletBase
import MartletProto

@testable import MartletHealth

/// The time of all tests, in seconds since 1970.
let testTime: Int64 = 1_800_000_000

extension ClusterView {
  /// A healthy cluster whose members have the IDs 101, 102, ... The first one leads and observes.
  init(_ names: String..., change: (inout ClusterView) -> Void = { _ in }) {
    self.init()
    clusterID = 7
    observerID = 101
    revision = 42
    isQuorumConfirmed = true
    members = names.enumerated().map { index, name in
      var member = MemberHealth(id: 101 + UInt64(index), name: name)
      member.version = "Martlet 0.8.0"
      member.peerURLs = ["http://10.0.0.\(index + 1):2380"]
      member.clientURLs = ["http://10.0.0.\(index + 1):2379"]
      member.report = Martletpb.MemberReport(
        leaderID: 101,
        raftTerm: 2,
        appliedIndex: 50_000,
        dbBytesInUse: 20_000_000,
        quotaBytes: 2_000_000_000,
        diskFreeBytes: 40_000_000_000,
        clock: testTime * 1_000_000_000,
        dataDirectory: "/data/\(name)"
      )
      return member
    }
    change(&self)
  }

  mutating func stop(_ indices: Int..., as state: MemberHealth.State = .down) {
    for index in indices {
      members[index].state = state
      members[index].report = nil
      members[index].version = ""
      members[index].fault = .init(.other, "connection refused")
      members[index].downSeconds = 250
    }
  }

  mutating func loseQuorum() {
    isQuorumConfirmed = false
    for index in members.indices { members[index].report?.leaderID = 0 }
  }
}

extension Assessment {
  init(_ views: ClusterView...) {
    self.init(views.map { EndpointResult("e\($0.observerID)", .view($0)) }, now: testTime)
  }

  var commands: [String] { problems.flatMap(\.steps).compactMap(\.command) }
}
