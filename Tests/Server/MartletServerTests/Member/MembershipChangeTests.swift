import MartletBase
import MartletProto
import MartletRPC
import MartletServer
import MartletTestSupport
import Testing

/// Changes of the membership of a cluster in this process.
@Suite(.serialized, .timeLimit(.minutes(10)), .realTime, .tags(.cluster, .timers))
struct MembershipChangeTests {
  @Test("a follower takes changes, and asks the leader whether a learner is ready")
  func learnerAtAFollower() async throws {
    try await withCluster(3) { cluster in
      let leader = try await cluster.leader()
      let follower = try cluster.node((leader + 1) % 3).cluster
      // Refused until the members count as healthy.
      let added = try await eventually(within: 30, "the learner") {
        try? await follower.memberAdd(.init(peerURLs: ["http://127.0.0.1:1"], isLearner: true))
      }
      #expect(added.members.count == 4)
      let id = try #require(added.member).id
      // A follower may apply an entry before the leader does, if the leader's disk is slower.
      _ = try await cluster.node(leader).cluster.memberList(.init(linearizable: true))
      for index in 0..<3 {
        await expectFailure(
          .failedPrecondition,
          "etcdserver: can only promote a learner member which is in sync with leader"
        ) {
          _ = try await cluster.node(index).cluster.memberPromote(.init(id: id))
        }
        await expectFailure(.notFound, "etcdserver: member not found") {
          _ = try await cluster.node(index).cluster.memberPromote(.init(id: 0xabcd))
        }
      }
      _ = try await follower.memberUpdate(.init(id: id, peerURLs: ["http://127.0.0.1:2"]))
      for index in 0..<3 {
        let list = try await cluster.node(index).cluster.memberList(.init(linearizable: true))
        let learner = list.members.first { $0.id == id }
        #expect(learner?.peerURLs == ["http://127.0.0.1:2"])
        #expect(learner?.isLearner == true)
      }
      _ = try await follower.memberRemove(.init(id: id))
      try await cluster.put("a", "b")
    }
  }

  @Test("with one of three away none is added, neither voter nor learner")
  func unhealthy() async throws {
    try await withCluster(3) { cluster in
      let leader = try await cluster.leader()
      let other = (leader + 1) % 3
      let known = try await cluster.node(leader).cluster.memberList(.init()).members
      await cluster.stop(other)
      // The others need a moment to notice. Until then learners may be added, which does no harm.
      var tries = 0
      for isLearner in [true, false] {
        _ = try await eventually(within: 30, "a refusal") {
          tries += 1
          do {
            _ = try await cluster.node(leader).cluster.memberAdd(
              .init(peerURLs: ["http://a:\(tries)"], isLearner: isLearner)
            )
            return nil as Bool?
          } catch let error as RPCError {
            return error.status.message == "etcdserver: unhealthy cluster" ? true : nil
          }
        }
        // An address that is already a member's is refused whatever the members' health.
        await expectFailure(.failedPrecondition, "etcdserver: Peer URLs already exists") {
          _ = try await cluster.node(leader).cluster.memberAdd(
            .init(peerURLs: known[0].peerURLs, isLearner: isLearner)
          )
        }
      }
    }
  }

  @Test("a removed member stops, says why, and does not start again")
  func removed() async throws {
    try await withCluster(3) { cluster in
      let leader = try await cluster.leader()
      let index = (leader + 1) % 3
      let node = try cluster.node(index)
      let status = try await node.maintenance.status(.init())
      let id = try #require(status.header).memberID
      // Refused until the members count as healthy.
      _ = try await eventually(within: 30, "the removal") {
        try? await cluster.node(leader).cluster.memberRemove(.init(id: id))
      }
      let reason = await node.member.failure()
      #expect(reason?.contains("permanently removed from the cluster") == true)
      #expect(node.member.isRemoved)
      await cluster.stop(index)
      do {
        try await cluster.start(index)
        Issue.record("a removed member has started")
      } catch let error as StartError {
        guard case .removed = error else { throw error }
      }
      try await cluster.put("after", "1")
    }
  }

  /// A founding member that has lost its data does not start again as if it were new.
  @Test("a founder without its data does not begin anew")
  func founderTwice() async throws {
    try await withCluster(3) { cluster in
      let leader = try await cluster.leader()
      let index = (leader + 1) % 3
      await cluster.stop(index)
      let folder = try TemporaryFolder()
      var configuration = cluster.configuration(index)
      configuration.dataDirectory = "\(folder.path)/empty"
      for state in [InitialClusterState.new, .existing] {
        configuration.initialClusterState = state
        await #expect(throws: StartError.self) {
          _ = try await EmbeddedMember.start(configuration, logger: TestMember.silentLogger)
        }
      }
    }
  }
}
