import MartletProto
import Testing

@testable import MartletHealth

/// Problems of the cluster's settings, and the advice for new members.
struct SettingTests {
  /// The cluster has `name` set to 5, and member b reports `own`.
  private static func problems(
    _ name: String,
    _ own: Martletpb.EffectiveSetting,
    change: (inout ClusterView) -> Void = { _ in }
  ) -> [Problem] {
    var own = own
    own.name = name
    let view = ClusterView("a", "b", "c") { view in
      view.settings = [.init(name: name, value: "5")]
      view.members[1].report?.settings = .init(values: [own])
      change(&view)
    }
    return Assessment(view).problems
  }

  @Test func onlyDifferencesThatMatterDegrade() {
    let flag = Martletpb.EffectiveSetting(value: "6", source: .flag, overrides: true)
    #expect(Self.problems("quota-backend-bytes", flag).map(\.severity) == [.warning])
    #expect(Self.problems("audit-log", flag).map(\.severity) == [.note])
    let none = Martletpb.EffectiveSetting(source: .flag, overrides: true)
    #expect(Self.problems("audit-log", none).map(\.severity) == [.warning])
    #expect(Self.problems("quota-backend-bytes", .init(value: "5", source: .flag)).isEmpty)
    let replica = Self.problems("quota-backend-bytes", flag) { $0.members[1].role = .readReplica }
    #expect(replica.allSatisfy { $0.severity == .note })
    let managed = Self.problems("backup-url", flag) { $0.isManaged = true }
    #expect(managed.first?.steps.first?.command == "sed -i '/^--backup-url=/d' /data/b/settings")
  }

  @Test func aPausedBackupIsOneProblem() {
    let problems = Self.problems("backup-url", .init(problem: "paused")) {
      $0.isBackupPaused = true
    }
    #expect(
      problems.flatMap(\.steps).compactMap(\.command) == ["martletctl setting set backup-url 5"]
    )
    #expect(problems.count == 1)
  }

  @Test func aNewMemberNeedsNoFlagForASetting() {
    let flags: [Martletpb.SafeguardFlag] = [
      .init(name: "backup-url", value: "s3://b"), .init(name: "audit-log", value: "/a.log"),
    ]
    var report = Martletpb.ClusterReportResponse()
    report.members = [.init(report: .init(safeguards: .init(flags: flags)))]
    report.settings = [.init(name: "backup-url", value: "s3://b")]
    let advice = NewMemberFlags(report, isReadReplica: false)
    #expect(advice.arguments == " --audit-log=/a.log")
    #expect(advice.requirements.count == 2 && advice.requirements[0].contains("AWS_*"))
  }
}
