import MartletBase
import MartletJSON
import MartletProto
import Testing

@testable import MartletHealth

struct ProblemCodeTests {
  @Test(arguments: ProblemCode.allCases)
  func eachCodeIsRaised(code: ProblemCode) throws {
    var scene = Scene()
    #expect(scene.problems.isEmpty)
    scene.raise(code)
    let problem = try #require(scene.problems.first { $0.code == code }, "\(scene.problems)")
    #expect(!problem.steps.isEmpty)
    #expect(Assessment.json(problem).text().contains(#""code":"\#(code.rawValue)""#))
  }

  @Test(arguments: ProblemCode.allCases)
  func noRemedyOfAPodChangesItsMembershipOrFlags(code: ProblemCode) {
    var scene = Scene()
    scene.raise(code)
    scene.view.isManaged = true
    scene.own.runsInPod = true
    let forbidden = [
      "member replace", "member remove", "member add", "utl recover", "utl resync", "/settings",
    ]
    let steps = scene.problems.flatMap(\.steps)
    #expect(steps.compactMap(\.command).filter { forbidden.contains(where: $0.contains) } == [])
  }

  @Test(arguments: [("other", ConnectionFault.Kind.other), ("silent", .silent), ("new", .other)])
  func aTextDecidesNothingBesideAKind(name: String, kind: ConnectionFault.Kind) {
    let text = "lookup of certificate.tls.example failed"
    let observed = Martletpb.ObservedMember(failure: text, failureKind: name)
    let view = ClusterView(Martletpb.ClusterReportResponse(members: [observed]))
    #expect(view.members[0].fault == ConnectionFault(kind, text))
  }

  @Test func aReportDoesNotMakeAMemberUp() {
    let observed = Martletpb.ObservedMember(
      listed: .init(member: .init(id: 1, name: "a")),
      report: .init()
    )
    #expect(
      ClusterView(Martletpb.ClusterReportResponse(members: [observed])).members[0].state == .cutOff
    )
  }
}

/// A healthy cluster with a verified backup, which the first member leads.
private struct Scene {
  var view = ClusterView("a", "b", "c") { view in
    view.featureLevel = 8
    for index in 0..<3 {
      var backup = Martletpb.BackupReport(url: "s3://b", isUploading: index == 0)
      backup.latest = .init()
      backup.verification = .init(last: .init())
      backup.verification?.intervalMilliseconds = 1000
      view.members[index].report?.backup = backup
      view.members[index].report?.safeguards = .init()
      view.members[index].report?.settings = .init()
    }
  }
  var further: EndpointResult.Outcome?

  var problems: [Problem] {
    Assessment([.view(view), further].compactMap { $0.map { .init("e", $0) } }, now: testTime)
      .problems
  }

  var own: Martletpb.MemberReport {
    get { view.members[0].report ?? .init() }
    set { view.members[0].report = newValue }
  }

  private mutating func differ(in flag: String, beside other: String) {
    for index in 0..<3 {
      view.members[index].report?.safeguards?.flags = [
        .init(name: flag, value: "v", digest: UInt64(index)), .init(name: other),
      ]
    }
  }

  private mutating func set(_ name: String, _ change: (inout Martletpb.EffectiveSetting) -> Void) {
    var effective = Martletpb.EffectiveSetting(name: name, value: "own")
    change(&effective)
    view.settings = [.init(name: name, value: "true")]
    own.settings?.values = [effective]
  }

  private mutating func rotate(active: UInt64) {
    view.authorities = .init(state: .init(generations: [.init(number: 1), .init(number: 2)]))
    view.authorities?.state?.active = active
  }

  // A new code does not compile without its case.
  mutating func raise(_ code: ProblemCode) {
    switch code {
    case .endpointUnreachable: further = .unreachable(.silent)
    case .endpointLeaderless: further = .leaderless("")
    case .endpointNoReport: further = .noReport("")
    case .endpointStandby:
      further = .view(ClusterView("s") { $0.members[0].report?.standby = .init() })
    case .endpointOtherCluster: further = .view(ClusterView("x") { $0.clusterID = 8 })
    case .quorumLost:
      view.stop(1, 2)
      view.loseQuorum()
    case .noLeader: view.loseQuorum()
    case .reportOutdated:
      view.observerID = 102
      view.isQuorumConfirmed = false
    case .memberDown: view.stop(2)
    case .memberCutOff: view.stop(2, as: .cutOff)
    case .memberNotStarted: view.stop(2, as: .notStarted)
    case .memberBehind: view.members[2].report?.appliedIndex = 1
    case .memberNotReady: view.members[2].report?.progress = .init(readiness: "starting")
    case .memberLeaderless: view.members[2].report?.leaderID = 0
    case .memberRunsEtcd: view.members[2].runsEtcd = true
    case .peerLinkBroken: view.members[2].fault = .init(.other, "refused")
    case .peerTLSFailed:
      view.stop(2)
      view.members[2].fault?.kind = .tls
    case .peerHandshakeFailing: own.handshakeFailures = [.init(memberID: 102)]
    case .peerURLOutdated: own.advertisedPeerURLs = ["http://new:1"]
    case .clientURLUnserved: own.unservedClientURLs = ["http://a:2380"]
    case .copyRunning: own.copies = [.init(memberID: 103)]
    case .copyWaiting:
      view.stop(2)
      own.copies = [.init(memberID: 103, peerURLs: ["http://new:1"])]
    case .replacementIncomplete:
      view.members.removeLast()
      view.awaitsSuccessor = true
    case .twoMembers: view.members.removeLast()
    case .learnerNotPromoted: view.members[2].role = .learner
    case .leaderNotPreferred: view.members[2].report?.leaderPriority = 1
    case .upgradeBlocked: view.members[0].version = "Martlet 0.6.0"
    case .versionsDiffer: view.members[2].version = "Martlet 0.7.0"
    case .membersNotExamined:
      view.server = .etcd
      view.members[2].report = nil
    case .memberRepairing: view.members[2].report?.isRepairing = true
    case .historiesDiverged: view.members[2].report?.divergence = .init(leaderID: 101)
    case .alarmCorrupt: view.alarms = [.init(memberID: 103, alarm: .corrupt)]
    case .dataMismatch:
      own.mismatch = .init(groups: [.init(memberIDs: [101]), .init(memberIDs: [102])])
    case .dataUnconfirmed: own.uncomparedIDs = [102]
    case .filesSetAside: own.keptFiles = [.init(name: "n")]
    case .alarmNoSpace: view.alarms = [.init(memberID: 101, alarm: .nospace)]
    case .quotaLow: own.dbBytesInUse = 1_600_000_000
    case .limitNearlyReached:
      view.limits = [.init(name: "prefix:a", resource: "keys", used: 9, max: 10)]
    case .diskLow: own.diskFreeBytes = 1
    case .filesMissing: view.members[2].report?.missingFile = "/data"
    case .diskFailing: view.members[2].report?.diskFailure = "I/O error"
    case .diskSlow: own.progress = .init(syncs: .init(slow: 20, milliseconds: 400))
    case .networkSlow:
      own.progress = .init(links: [
        .init(memberID: 102, roundTrips: .init(slow: 9, milliseconds: 800))
      ])
    case .processStarved: own.progress = .init(schedulingDelays: .init(slow: 50, milliseconds: 90))
    case .memoryLow:
      own.memory = .init(limitBytes: 100)
      own.space = .init(memoryBytesUsed: 40)
    case .connectionsClosed:
      own.memory = .init(limitBytes: 100, closedConnections: 1)
      own.space = .init()
    case .repeatedRestarts: own.recentCrashes = 3
    case .taskFailing: own.failingTasks = ["a task: a cause"]
    case .clockSkew: own.clock += 60_000_000_000
    case .recordedTimeAhead: own.recordedTime = (testTime + 60) * 1000
    case .settingUnusable: set("audit-log") { $0.problem = "denied" }
    case .settingOverridden: set("audit-log") { $0.overrides = true }
    case .quotasDiffer: own.quotaBytes *= 2
    case .compactionsDiffer:
      own.settings?.values = [.init(name: "auto-compaction-mode", value: "space", source: .flag)]
    case .adoptionIncomplete: own.safeguards?.flags = [.init(name: "old-access")]
    case .authenticationDisabled:
      view.isManaged = true
      view.isAuthDisabled = true
    case .safeguardMissing: own.safeguards?.flags = [.init(name: "client-crl-file")]
    case .v2PrefixesDiffer:
      own.safeguards?.flags = [.init(name: "experimental-enable-v2v3", digest: 1)]
    case .revocationListsDiffer: differ(in: "client-crl-file", beside: "trusted-ca-file")
    case .tlsReloadFailed: own.safeguards?.reloadFailure = "no key"
    case .certificateExpiring: own.certificates = [.init(needsAttention: true)]
    case .clientCertificateExpiring:
      view.authorities = .init(expiring: [.init(certificate: .init(expires: testTime))])
    case .credentialsMissing: own.credentialsFailure = "no voter"
    case .rotationWaiting: rotate(active: 1)
    case .rotationMissed: view.authorities = .init(excludedIDs: [103])
    case .oldAuthoritiesTrusted: rotate(active: 2)
    case .encryptionMissing: set("require-encryption") { $0.problem = "no key" }
    case .encryptionKeyLost: own.safeguards?.keyFailure = "another key"
    case .unencryptedEtcdFiles: own.safeguards?.plainFiles = ["/db"]
    case .auditFailing: own.auditFailure = "full"
    case .auditLinesLost: own.auditLostLines = 1
    case .auditRotationFailing: own.auditRotationFailure = "denied"
    case .auditReadsDiffer:
      differ(in: "audit-reads", beside: "audit-log")
      own.safeguards?.flags[0].value = "w"
    case .backupNotConfigured: own.backup = nil
    case .backupPaused:
      view.isBackupPaused = true
      set("backup-url") { $0.problem = "paused" }
    case .backupFailing: own.backup?.failure = "denied"
    case .backupNeedsBase: own.backup?.needsBase = true
    case .backupBehind: own.backup?.lagMilliseconds = 10_000
    case .backupURLsDiffer: own.backup?.url = "s3://other"
    case .backupKeysDiffer: own.backup?.keyFingerprint = 1
    case .backupRetentionsDiffer: differ(in: "backup-retention", beside: "backup-url")
    case .backupKeyMissing: own.backup?.lacksKey = true
    case .backupKeyLost: own.backup?.lostKeyFingerprint = 1
    case .backupKeyOutdated: own.backup?.keyProblem = "no file"
    case .backupCredentialsStale: own.backup?.renewalFailure = "denied"
    case .backupLacksAuthorities: view.authorities = .init()
    case .backupDamaged: own.backup?.verification?.failures = 1
    case .backupUnverified: own.backup?.verification?.last = nil
    case .backupVerificationOff: own.backup?.verification?.intervalMilliseconds = 0
    case .backupNotRebuilt: own.backup?.verification?.last?.limitation = "no space"
    case .standbyNotFollowing: own.standby = .init(failure: "denied")
    }
  }
}
