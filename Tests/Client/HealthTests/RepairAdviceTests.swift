import MartletBase
import MartletProto
import MartletRPC
import Testing

@testable import MartletHealth

@Suite struct RepairAdviceTests {
  @Test(arguments: [("no response", true), ("connection refused", false)])
  func aSilentMemberMayBeReceivingASnapshot(failure: String, waits: Bool) {
    let view = ClusterView("a", "b", "c") {
      $0.stop(2)
      $0.members[2].fault = .init(waits ? .silent : .other, failure)
      $0.members[0].report?.operations = [.init(kind: "snapshot for a member")]
    }
    #expect(Assessment(view).text().contains("a is sending a snapshot") == waits)
  }

  @Test func aMajorityUnderRepairLeavesOnlyARecovery() {
    let view = ClusterView("a", "b", "c") {
      $0.members[1].report?.isRepairing = true
      $0.members[2].report?.isRepairing = true
      $0.loseQuorum()
    }
    let assessment = Assessment(view)
    let texts = assessment.problems.flatMap(\.steps).map(\.text)
    #expect(assessment.commands == ["martletutl recover --data-dir /data/a"])
    #expect(texts.first?.contains("if no leader is elected to repair b and c") == true)
    #expect(texts.last?.hasPrefix("It recovers by itself once there is a leader.") == true)
  }

  @Test func aMemberUnderRepairIsNotCountedAsASurvivor() {
    let view = ClusterView("a", "b", "c") {
      $0.members[1].report?.isRepairing = true
      $0.stop(2)
      $0.loseQuorum()
    }
    #expect(Assessment(view).commands == ["martletutl recover --data-dir /data/a"])
  }

  @Test func aDelayedRepairIsNotReportedAsAStoppedMember() {
    let endpoints = [
      EndpointResult("10.0.0.1:2379", .view(ClusterView("a", "b", "c") { $0.stop(2) })),
      EndpointResult("10.0.0.3:2379", .repairing),
    ]
    let assessment = Assessment(endpoints, now: testTime)
    #expect(
      assessment.verdict == "Degraded: c is repairing damaged files; one more failure stops writes"
    )
    #expect(assessment.commands.isEmpty)
  }
}
