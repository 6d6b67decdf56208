import MartletProto
import Testing

@testable import MartletHealth

@Suite struct LimitTests {
  @Test func aNearlyFullPrefixIsANote() {
    let uses: [Martletpb.LimitUse] = [
      .init(limit: .init(name: Array(#"a "b""#.utf8) + [0xff], keys: 10), bytes: 7, keys: 9),
      .init(limit: .init(name: Array("c".utf8), bytes: 100), bytes: 89),
      .init(limit: .init(subject: .user, name: Array("d".utf8), rate: 5), rate: 5),
    ]
    let limits: [LimitStatus] = uses.flatMap(LimitStatus.ofPrefix)
    let assessment = Assessment(ClusterView("a") { $0.limits = limits })
    #expect(assessment.health == .healthy)
    #expect(
      assessment.problems.map(\.summary) == [
        #"prefix:a "b"\#u{fffd} uses 90 % of its limit of keys"#
      ]
    )
    #expect(
      assessment.commands == [
        "martletctl limit list", "martletctl limit set --prefix=PREFIX --keys=20",
      ]
    )
  }

  @Test func aLimitOfAllKeysConcernsEverybody() {
    var limits = (0..<8).map {
      LimitStatus(name: "prefix:\($0)", resource: "keys", used: 1, max: 1)
    }
    limits.append(LimitStatus(name: "prefix:", resource: "bytes", used: 90, max: 100))
    let assessment = Assessment(ClusterView("a") { $0.limits = limits })
    #expect(assessment.verdict == "Degraded: prefix: uses 90 % of its limit of bytes")
  }

  @Test func theRemedyRaisesTheLimitAboveItsUse() {
    let limit = LimitStatus(name: "prefix:/a b/", resource: "bytes", used: 500, max: 100)
    let assessment = Assessment(ClusterView("a") { $0.limits = [limit] })
    #expect(assessment.commands.last == "martletctl limit set --prefix='/a b/' --bytes=1000")
  }

  @Test func manyFullPrefixesAreSummarized() {
    let limits = (0..<8).map {
      LimitStatus(name: "prefix:\($0)", resource: "keys", used: 1, max: 1)
    }
    let summaries = Assessment(ClusterView("a") { $0.limits = limits }).problems.map(\.summary)
    #expect(summaries.count == 6 && summaries.last == "3 more limits are nearly reached")
  }

  @Test func theAuditLogIsAProblemOnlyWhileItFails() {
    var view = ClusterView("a") { $0.members[0].report?.auditLostLines = 7 }
    #expect(Assessment(view).health == .healthy)
    #expect(Assessment(view).problems.map(\.severity) == [.note])
    view.members[0].report?.auditFailure = "No space left on device"
    #expect(
      Assessment(view).verdict == "Degraded: a cannot write its audit log, and has lost 7 lines"
    )
    #expect(Assessment(view).problems.map(\.cause) == ["No space left on device"])
  }
}
