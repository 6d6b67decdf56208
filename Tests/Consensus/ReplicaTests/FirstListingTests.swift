import MartletBase
import MartletInternalProto
import MartletMembership
import MartletProto
import MartletReplica
import Synchronization
import Testing

/// `status` does not judge a backup that its new leader has not listed yet.
struct FirstListingTests {
  /// A member, whose clock advances only in short pauses.
  private final class Host: TableHost, ComparisonHost {
    let memberID = MemberID(1)
    let others: [MemberID] = []
    let electionTimeoutNanoseconds: UInt64 = 0
    let proposalTimeoutNanoseconds: UInt64 = 0
    let members: MemberTable
    private let clock = Mutex<UInt64>(0)

    init(memberCount: UInt64 = 1) throws {
      var table = MemberTable(clusterID: ClusterID(1))
      for id in 1...memberCount {
        try table.add(Member(id: MemberID(id), name: "m\(id)", peerURLs: ["http://m\(id):2380"]))
      }
      members = table
    }

    var tables: ReplicatedTables { ReplicatedTables(members: members) }
    var replicaStatus: ReplicaStatus { ReplicaStatus() }
    var now: UInt64 { clock.withLock { $0 } }

    func pause(nanoseconds: UInt64) async -> Bool {
      guard nanoseconds < 1_000_000_000 else {
        return (try? await Task.sleep(for: .seconds(600))) != nil
      }
      clock.withLock { $0 += nanoseconds }
      return true
    }

    func linearizableReadFailure() async -> RequestError? { nil }
    func wait(nanoseconds: UInt64, until isReached: @escaping @Sendable () -> Bool) async {}
    func propose(_ change: MembershipChange) async -> RequestError? { nil }
    func propose(_ change: Martletpb.CredentialChange) -> RequestError? { nil }
    func ask(
      _ member: MemberID,
      _ request: Martletpb.HashAtIndexRequest
    ) async -> Martletpb.HashAtIndexResponse? { nil }

    func withArbiter<Value: Sendable>(_ body: (inout HashArbiter) -> Value) -> Value {
      var arbiter = HashArbiter()
      return body(&arbiter)
    }

    func arbitrate(
      _ decide: (inout HashArbiter, HashArbiter.Cluster, UInt64) -> [HashArbiter.Action]
    ) -> [HashArbiter.Action] { [] }
  }

  @Test func aSuccessorIsAskedWhenTheLeaderChangesMeanwhile() async throws {
    let host = try Host(memberCount: 2)
    let response: Martletpb.ClusterReportResponse = await ClusterObservation(host) { member in
      var observed = Martletpb.ObservedMember(listed: .init(member), isReachable: true)
      observed.report = .init()
      observed.report?.backup = .init(
        isUploading: member.id == MemberID(host.now == 0 ? 1 : 2),
        lagMilliseconds: host.now == 0 ? 1 : 60_000
      )
      return observed
    }.run()
    #expect(response.members[1].report?.backup?.lagMilliseconds == 60_000)
  }

  /// The leader reports its whole lag from `revealedAt` on.
  @Test(arguments: [0, 500_000_000, .max] as [UInt64])
  func theObservationWaitsForALimitedTime(revealedAt: UInt64) async throws {
    let host = try Host()
    let response: Martletpb.ClusterReportResponse = await ClusterObservation(host) { member in
      var observed = Martletpb.ObservedMember(listed: .init(member), isReachable: true)
      observed.report = .init()
      observed.report?.backup = .init(
        isUploading: true,
        lagMilliseconds: host.now < revealedAt ? 1 : 60_000
      )
      return observed
    }.run()
    #expect(host.now == min(revealedAt, 2_000_000_000))
    #expect(
      response.members[0].report?.backup?.lagMilliseconds == (revealedAt == .max ? 2000 : 60_000)
    )
  }
}
