import MartletProto
import Testing

@testable import MartletHealth

@Suite struct BackupTests {
  static let url = "s3://bucket/history-0123456789abcdef"
  static let position = Martletpb.StreamPosition(index: 50, revision: 42, time: testTime * 1000)

  private func assess(_ change: (inout ClusterView) -> Void) -> Assessment {
    var view = ClusterView("a", "b", "c")
    for index in view.members.indices { view.members[index].report?.backup = .init(url: Self.url) }
    view.members[0].report?.backup = .init(url: Self.url, isUploading: true, latest: Self.position)
    view.members[0].report?.backup?.verification = .init(
      last: .init(position: .init(revision: 40, time: testTime * 1000)),
      ageMilliseconds: 5000,
      intervalMilliseconds: 60_000
    )
    change(&view)
    return Assessment(view)
  }

  private func summaries(_ change: (inout ClusterView) -> Void) -> [String] {
    assess(change).problems.map(\.summary)
  }

  @Test func aBackupThatWorksHasALine() {
    let assessment = assess { $0.members[1].report?.backup?.url = "s3://bucket" }
    #expect(assessment.health == .healthy)
    let lines = [
      "written up to revision 42 (2027-01-15T08:00:00.000Z), uploaded by a",
      "restorable; last verified 5 seconds ago, at revision 40 (2027-01-15T08:00:00.000Z)",
    ]
    #expect(lines.allSatisfy { assessment.text().contains($0) })
    #expect(!Assessment(ClusterView("a")).text().contains("Backup"))
  }

  @Test func theUploadIntervalIsNoDelay() {
    func problems(lagSeconds: Int64) -> [String] {
      summaries {
        $0.members[0].report?.backup?.uploadIntervalMilliseconds = 30_000
        $0.members[0].report?.backup?.lagMilliseconds = lagSeconds * 1000
      }
    }
    #expect(problems(lagSeconds: 39).isEmpty && problems(lagSeconds: 40).count == 1)
  }

  @Test func aLeaderThatHasNotReadTheTargetDoesNotVouchForIt() {
    func problems(lagMilliseconds: Int64) -> [String] {
      summaries {
        $0.members[0].report?.backup?.latest = nil
        $0.members[0].report?.backup?.lagMilliseconds = lagMilliseconds
      }
    }
    #expect(problems(lagMilliseconds: 2000) == ["the backup has no known restore point"])
    #expect(problems(lagMilliseconds: 1999).isEmpty)
  }

  @Test func eachProblemIsNamed() {
    let found = [
      summaries { $0.members[0].report?.backup?.lagMilliseconds = 15_000 },
      summaries { $0.members[0].report?.backup?.failure = "denied" },
      summaries { $0.members[1].report?.backup?.failure = "denied" },
      summaries {
        $0.members[0].report?.backup = .init(
          url: Self.url,
          isUploading: true,
          needsBase: true,
          verification: .init(intervalMilliseconds: 60_000)
        )
      },
      summaries { $0.members[0].report?.backup = nil },
      summaries { $0.members[2].report?.backup = nil },
      summaries { $0.members[2].report?.backup?.url = "s3://other" },
      summaries { $0.members[2].report?.backup?.keyFingerprint = 1 },
    ]
    let expected = [
      "the backup is 15 seconds behind", "the backup fails", "b cannot use the backup's target",
      "the backup has no base snapshot yet",
      "nothing is backed up: the leader a has no --backup-url",
      "the backup stops if leadership moves to c, without --backup-url",
      "the members have different backup URLs", "the members have different backup keys",
    ]
    #expect(found == expected.map { [$0] })
  }

  @Test func onlyAVerifiedBackupIsHealthyAndRestorable() {
    typealias Change = (inout Martletpb.BackupReport) -> Void
    let cases: [(change: Change, health: String, summary: String, isRestorable: Bool)] = [
      ({ $0.verification?.last = nil }, "Degraded", "has not been verified yet", false),
      ({ $0.verification?.doubt = "its key has changed" }, "Degraded", "new base snapshot", false),
      ({ $0.verification = .init(doubt: "damaged", failures: 1) }, "Degraded", "has failed", false),
      ({ $0.verification?.ageMilliseconds = 4_000_000 }, "Degraded", "not been verified for", true),
      (
        {
          $0.lacksKey = true
          $0.failure = "encrypted"
        }, "Degraded", "a has no key", true
      ),
      ({ $0.keyProblem = "rotated" }, "Degraded", "may be outdated", true),
      ({ $0.verification?.last?.limitation = "no space" }, "Healthy", "not rebuilt", true),
      ({ $0.verification = .init() }, "Healthy", "neither verified nor pruned", false),
    ]
    for (change, health, summary, isRestorable) in cases {
      let assessment = assess { view in
        var report = view.members[0].report?.backup ?? .init()
        change(&report)
        view.members[0].report?.backup = report
      }
      #expect(assessment.verdict.hasPrefix(health), "\(summary)")
      #expect(assessment.problems.map { $0.summary.contains(summary) } == [true], "\(summary)")
      #expect(assessment.text().contains("restorable") == isRestorable, "\(summary)")
    }
  }

  @Test func textFromAServerCannotControlTheTerminal() {
    let assessment = assess {
      $0.members[0].report?.backup?.url = "s3://\u{1b}[2J"
      $0.members[0].report?.backup?.failure = "\u{1b}[2J"
      $0.members[1].report?.backup = nil
    }
    #expect(!assessment.text().unicodeScalars.contains("\u{1b}"))
  }

  @Test func aStandbyNeedsNoLeader() {
    var view = ClusterView("s") { $0.loseQuorum() }
    view.alarms = [.init(memberID: 9, alarm: .nospace)]
    view.members[0].report?.standby = .init(url: Self.url, applied: Self.position)
    let following = Assessment(view)
    #expect(following.health == .healthy && following.quorumExplanation == nil)
    #expect(following.text().contains("at revision 42"))
    #expect(Assessment(view, ClusterView("a", "b", "c")).verdict == "Healthy: 3 of 3 members")
    var rejecting = view
    rejecting.authorities = .init(expiring: [
      .init(certificate: .init(expires: testTime - 1), lastUsed: testTime)
    ])
    #expect(Assessment(rejecting).verdict.hasSuffix("a client is locked out"))
    view.members[0].report?.standby?.failure = "wrong key"
    #expect(Assessment(view).verdict == "Degraded: the standby cannot follow the backup")
  }
}
