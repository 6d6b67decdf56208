import MartletProto
import Testing

@testable import MartletHealth

struct StopVerdictTests {
  struct Row: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let view: ClusterView

    init(_ text: String, _ view: ClusterView) {
      testDescription = text
      self.view = view
    }
  }

  static func three(_ change: (inout ClusterView) -> Void) -> ClusterView {
    ClusterView("a", "b", "c", change: change)
  }

  static let safe = "Safe: a and c keep a quorum without b"
  static let withoutC =
    "Not safe to stop b: writes need 2 of 3 members, and c cannot be counted on; see `martletctl status`"

  static let rows: [Row] = [
    Row(safe, three { _ in }),
    Row(safe, three { $0.stop(1) }),
    Row(safe, three { $0.alarms = [.init(memberID: 101, alarm: .nospace)] }),
    Row(safe, three { $0.limits = [.init(name: "prefix:a", resource: "keys", used: 9, max: 9)] }),
    Row("Safe: b does not vote", three { $0.members[1].role = .readReplica }),
    Row(
      "Safe: a, c and d keep a quorum without b",
      ClusterView("a", "b", "c", "d", "e") { $0.stop(4) }
    ),
    Row(withoutC, three { $0.stop(2) }),
    Row(withoutC, three { $0.stop(2, as: .unknown) }),
    Row(withoutC, three { $0.members[2].report?.diskFailure = "input/output error" }),
    Row(withoutC, three { $0.members[2].report?.isRepairing = true }),
    Row(withoutC, three { $0.members[2].report?.progress = .init(readiness: "lagging") }),
    Row(withoutC, three { $0.members[2].report?.progress = .init(readiness: "ready") }),
    Row(withoutC, three { $0.alarms = [.init(memberID: 103, alarm: .corrupt)] }),
    Row(withoutC, three { $0.brokenLinks = [(103, $0.members[0])] }),
    Row("Not safe to stop b: writes need 2 of 2 members", three { $0.members[2].role = .learner }),
  ]

  @Test(arguments: rows)
  func stoppingB(row: Row) {
    let verdict = StopVerdict(stopping: 102, Assessment(row.view))
    #expect(verdict.text == row.testDescription)
    #expect(verdict.isSafe == row.testDescription.hasPrefix("Safe"))
  }

  @Test func nothingIsSafeWithoutAQuorumOrAView() {
    #expect(!StopVerdict(stopping: 102, Assessment(Self.three { $0.loseQuorum() })).isSafe)
    #expect(!StopVerdict(stopping: 102, Assessment([], now: testTime)).isSafe)
  }
}
