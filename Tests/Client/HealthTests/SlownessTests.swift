import MartletBase
import MartletProto
import Testing

@testable import MartletHealth

extension Martletpb.Timings {
  init(slow count: UInt64, milliseconds: UInt64, of all: UInt64? = nil) {
    let total = count * milliseconds * 1000
    self.init(
      count: all ?? count,
      totalMicroseconds: total,
      slowCount: count,
      slowMicroseconds: total
    )
  }
}

/// Members that run, but are slow or do not serve.
final class SlownessTests {
  var view = ClusterView("a", "b", "c") { view in
    for index in 0..<3 {
      view.members[index].report?.progress = .init(readiness: "ready", hasRead: true)
    }
  }

  subscript(index: Int) -> Martletpb.ProgressReport {
    get { view.members[index].report?.progress ?? .init() }
    set { view.members[index].report?.progress = newValue }
  }

  var verdict: String { Assessment(view).verdict }
  var codes: [ProblemCode] { Assessment(view).problems.map(\.code) }

  @Test(arguments: [
    ("starting", false, "c is starting, and serves no clients yet"),
    ("stopping", true, "c is stopping"),
    ("lagging", true, "c does not keep up"),
    ("ready", false, "c did not complete a linearizable read"),
  ])
  func everyVoterMustServe(readiness: String, hasRead: Bool, summary: String) {
    #expect(verdict == "Healthy: 3 of 3 members")
    self[2] = .init(readiness: readiness, hasRead: hasRead)
    #expect(verdict.hasPrefix("Degraded: \(summary)"))
  }

  @Test func aMemberUnderLoadMayBeManyEntriesBehind() {
    view.members[2].report?.appliedIndex = 1
    #expect(codes == [])
  }

  @Test func slownessIsANoteUntilRequestsFail() {
    self[2].syncs = .init(slow: 20, milliseconds: 400, of: 1000)
    #expect(codes == [.diskSlow] && verdict == "Healthy: 3 of 3 members")
    self[0].timeouts = 1
    #expect(verdict.hasPrefix("Degraded: the disk of c is slow"))
  }

  @Test func aFewSlowMeasurementsAreNormal() {
    self[2].syncs = .init(slow: 2, milliseconds: 4000)
    self[2].schedulingDelays = .init(slow: 9, milliseconds: 100, of: 140)
    self[2].links = [.init(memberID: 101, roundTrips: .init(slow: 2, milliseconds: 900))]
    self[2].timeouts = 5
    #expect(codes == [])
  }

  @Test func theCauseComesBeforeItsEffects() {
    self[2].readiness = "lagging"
    self[2].syncs = .init(slow: 20, milliseconds: 900)
    #expect(codes == [.diskSlow, .memberBehind])
    self[2].schedulingDelays = .init(slow: 50, milliseconds: 500)
    self[0].links = [.init(memberID: 103, roundTrips: .init(slow: 15, milliseconds: 500))]
    #expect(codes == [.processStarved, .memberBehind])
  }

  @Test func aMemberIsBlamedOnlyIfAllSlowLinksAreItsOwn() {
    let slow = Martletpb.LinkReport(memberID: 103, roundTrips: .init(slow: 15, milliseconds: 800))
    self[0].links = [slow]
    #expect(Assessment(view).problems.map(\.summary).first?.contains("between a and c") == true)
    self[1].links = [slow]
    #expect(
      Assessment(view).problems.map(\.summary) == ["the network of c is slow or loses packets"]
    )
  }

  @Test func absurdNumbersDoNotTrap() {
    let huge = Martletpb.Timings(count: .max, totalMicroseconds: .max, slowCount: .max)
    for index in 0..<3 {
      self[index].syncs = huge
      self[index].schedulingDelays = .init(totalMicroseconds: .max)
      self[index].links = (101...103).map { .init(memberID: $0, roundTrips: huge) }
    }
    #expect(codes.contains(.networkSlow))
  }

  @Test func anExpiredCertificateComesBeforeTheBrokenLinksThatItCauses() {
    view.members[2].fault = .init(.other, "refused")
    view.members[1].report?.certificates = [.init(expires: testTime - 1, needsAttention: true)]
    #expect(codes == [.certificateExpiring, .peerLinkBroken])
  }
}
