import MartletProto
import Testing

@testable import MartletHealth

/// Members whose data differs.
@Suite struct MismatchTests {
  private static let keep = "martletctl alarm resolve --keep "

  private static func three(_ change: (inout ClusterView) -> Void) -> ClusterView {
    ClusterView("a", "b", "c", change: change)
  }

  private static let split = Martletpb.MismatchReport(
    groups: [.init(memberIDs: [103]), .init(memberIDs: [101, 102])],
    copyIDs: [102]
  )

  @Test func anUndecidedMismatchIsNotHealthyEvenBeforeItsAlarm() {
    let assessment = Assessment(Self.three { $0.members[1].report?.mismatch = Self.split })
    #expect(assessment.health == .degraded)
    #expect(assessment.verdict.contains("the data of a and b differs from that of c"))
    #expect(assessment.commands == [Self.keep + "a", Self.keep + "c"])
  }

  @Test func theRemedyOfAnAlarmNeverKeepsTheMemberThatItNames() {
    let named = Self.three { $0.alarms = [.init(memberID: 101, alarm: .corrupt)] }
    #expect(Assessment(named).commands == [Self.keep + "b"])
    let all = Self.three { $0.alarms = [.init(memberID: 0, alarm: .corrupt)] }
    #expect(Assessment(all).commands == ["a", "b", "c"].map { Self.keep + $0 })
    let alone = ClusterView("a") { $0.alarms = [.init(memberID: 101, alarm: .corrupt)] }
    #expect(Assessment(alone).commands == ["martletctl alarm disarm"])
  }

  @Test func aNamedMemberThatIsDownMayHaveAnotherHistory() {
    let view = Self.three {
      $0.alarms = [.init(memberID: 103, alarm: .corrupt)]
      $0.stop(2)
    }
    let steps = Assessment(view).problems[0].steps
    #expect(steps.map(\.command) == [nil, Self.keep + "a"])
    #expect(steps.first?.text.hasPrefix("Start c if you can") == true)
  }

  @Test func membersThatAreOutvotedOrUncomparedAreNotHealthy() {
    let outvoted = Self.three { $0.members[0].report?.mismatch = .init(outvotedIDs: [103]) }
    #expect(Assessment(outvoted).verdict.contains("the data of c has not been confirmed"))
    let uncompared = Self.three { $0.members[0].report?.uncomparedIDs = [102] }
    #expect(Assessment(uncompared).verdict.contains("the data of b has not been compared"))
  }

  @Test func aMemberWithoutDataIsNotHealthy() {
    let view = Self.three {
      for place in 0..<3 { $0.members[place].report?.appliedIndex = place == 2 ? 0 : 100 }
    }
    #expect(Assessment(view).verdict == "Degraded: c has not received the cluster's data yet")
  }
}
