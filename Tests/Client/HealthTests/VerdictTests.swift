import MartletBase
import MartletClient
import MartletProto
import Testing

@testable import MartletHealth

@Suite struct VerdictTests {
  struct Row: Sendable, CustomTestStringConvertible {
    let verdict: String
    let commands: [String]
    let views: [ClusterView]

    init(_ verdict: String, _ commands: [String], _ views: ClusterView...) {
      self.verdict = verdict
      self.commands = commands
      self.views = views
    }

    var testDescription: String { verdict }

    func check(_ health: Assessment.Health) {
      let assessment = Assessment(views.map { EndpointResult("e", .view($0)) }, now: testTime)
      #expect(assessment.verdict == verdict)
      #expect(assessment.commands == commands)
      #expect(assessment.health == health)
    }
  }

  static func three(_ change: (inout ClusterView) -> Void) -> ClusterView {
    ClusterView("a", "b", "c", change: change)
  }

  static let replaceC = "martletctl member replace c"
  static let space = ["martletctl compaction 42", "martletctl usage"]
  /// The view of c while it reaches no other member.
  static let isolated = three {
    $0.observerID = 103
    $0.stop(0, 1)
    $0.loseQuorum()
  }

  static let healthy: [Row] = [
    Row("Healthy: 3 of 3 members", [], ClusterView("a", "b", "c")),
    Row("Healthy: 1 of 1 member", [], ClusterView("a")),
    Row(
      "Healthy: 2 of 2 members",
      ["martletctl member invite"],
      ClusterView("a", "b") { $0.isManaged = true }
    ),
    Row(
      "Healthy: 1 of 1 member, 1 read replica, 1 learner",
      ["martletctl member promote c"],
      three { ($0.members[1].role, $0.members[2].role) = (.readReplica, .learner) }
    ),
    Row(
      "Healthy: a quorum is confirmed; 1 of 3 members examined",
      [],
      three { $0.stop(1, 2, as: .unknown) }
    ),
  ]

  static let degraded: [Row] = [
    Row(
      "Degraded: b cannot reach c",
      [],
      three { _ in },
      three {
        $0.observerID = 102
        $0.stop(2)
      },
      three {
        $0.observerID = 103
        $0.stop(1)
      }
    ),
    // An alarm may be among the entries that c has not applied.
    Row(
      "Degraded: c did not complete a linearizable read, so this report may be outdated",
      [],
      three {
        $0.observerID = 103
        $0.isQuorumConfirmed = false
      }
    ),
    // Only the link between c and the leader is broken.
    Row(
      "Degraded: c cannot connect to the peer port of a (and 1 more problem)",
      [],
      three {
        $0.observerID = 103
        $0.isQuorumConfirmed = false
        $0.stop(0)
        $0.members[2].report?.leaderID = 0
      }
    ),
    // Replacing a member does not help against an expired certificate.
    Row(
      "Degraded: b has been down for 4 minutes; one more failure stops writes",
      [],
      three {
        $0.stop(1)
        $0.members[1].fault = .init(.tls, "certificate has expired")
      }
    ),
    Row(
      "Degraded: the clock of b is 20 seconds ahead",
      ["timedatectl set-ntp true", "martletctl member add NAME --learner --peer-urls URL"],
      ClusterView("a", "b") { $0.members[1].report?.clock += 20_000_000_000 }
    ),
    Row(
      "Degraded: c has been down for 4 minutes; one more failure stops writes",
      [replaceC],
      three { $0.stop(2) }
    ),
    Row(
      "Degraded: c has been down for at least 4 minutes; the cluster tolerates 1 more failure",
      [replaceC],
      ClusterView("a", "b", "c", "d", "e") {
        $0.stop(2)
        $0.members[2].isDownTimeLowerBound = true
      }
    ),
    Row(
      "Degraded: c and d are down; one more failure stops writes",
      [replaceC, "martletctl member replace d"],
      ClusterView("a", "b", "c", "d", "e") { $0.stop(2, 3) }
    ),
    Row(
      "Degraded: c is running but cut off from the others; one more failure stops writes",
      [],
      isolated,
      three { $0.stop(2) }
    ),
    Row(
      "Degraded: learner d was added but has not started",
      ["martletctl member remove d"],
      ClusterView("a", "b", "c", "d") {
        $0.stop(3, as: .notStarted)
        $0.members[3].role = .learner
      }
    ),
    Row(
      "Degraded: read replica b has been down for 4 minutes",
      ["martletctl member replace b"],
      ClusterView("a", "b") {
        $0.stop(1)
        $0.members[1].role = .readReplica
      }
    ),
    Row(
      "Degraded: c cannot write to its disk; one more failure stops writes",
      [replaceC],
      three {
        $0.observerID = 103
        $0.isQuorumConfirmed = false
        $0.members[2].report?.diskFailure = "no space left on device"
      }
    ),
    Row(
      "Degraded: b is repairing damaged files; one more failure stops writes (and 1 more problem)",
      [],
      three {
        $0.members[1].report?.isRepairing = true
        $0.members[0].report?.diskFreeBytes = 0
        $0.members[2].report?.diskFreeBytes = -1
      }
    ),
    Row(
      "Degraded: b is 49990 entries behind",
      ["martletctl status --wait 10m"],
      three { $0.members[1].report?.appliedIndex = 10 }
    ),
    Row(
      "Degraded: a cannot connect to the peer port of b",
      [],
      three { $0.stop(1, as: .up) }
    ),
    Row(
      "Degraded: the store of b uses 85 % of its quota",
      space,
      three { $0.members[1].report?.dbBytesInUse = 1_700_000_000 }
    ),
    Row(
      "Degraded: the cert-file of b expires in 12 days",
      [],
      three {
        $0.members[1].report?.certificates = [
          .init(use: "peer-cert-file", file: "p", expires: testTime + 60, renewsItself: true),
          .init(use: "cert-file", file: "s", expires: testTime + 12 * 86_400, needsAttention: true),
        ]
      }
    ),
    Row(
      "Degraded: the clock of a is 10 minutes behind",
      ["timedatectl set-ntp true"],
      three { $0.members[0].report?.clock -= 600_000_000_000 }
    ),
    Row(
      "Degraded: e belongs to another cluster",
      [],
      three { _ in },
      ClusterView("x") { $0.clusterID = 8 }
    ),
  ]

  static let unavailable: [Row] = [
    Row(
      "No quorum: c cannot reach a and b; writes need 2 of 3 members",
      [
        "martletctl status --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379",
        "martletutl recover --data-dir /data/c",
      ],
      isolated
    ),
    Row(
      "No quorum: a cannot reach c, d and e; writes need 3 of 5 members",
      [#"martletutl recover --data-dir '/it'\''s here'"#],
      ClusterView("a", "b", "c", "d", "e") {
        $0.stop(2, 3, 4)
        $0.loseQuorum()
        $0.members[2].clientURLs = []
        $0.members[3].clientURLs = ["$(reboot)"]
        $0.members[4].clientURLs = []
        $0.members[1].report?.appliedIndex += 1
        $0.members[1].report?.dataDirectory = "/it's here"
      }
    ),
    // Both members are alive, so a recovery would be wrong.
    Row(
      "No quorum: a cannot reach b and c; writes need 2 of 3 members",
      [],
      three {
        $0.stop(1, 2)
        $0.loseQuorum()
        $0.members[0].report?.appliedIndex += 1
      },
      isolated
    ),
    Row(
      "No quorum: 3 of 3 members respond, but they have no working leader",
      [],
      three { $0.loseQuorum() }
    ),
    Row(
      "Writes are rejected: a cannot write to its disk",
      [],
      ClusterView("a") { $0.members[0].report?.diskFailure = "no space left on device" }
    ),
    Row(
      "Writes are rejected: the NOSPACE alarm is raised for b",
      space + ["martletctl defrag --cluster", "martletctl alarm disarm"],
      three {
        $0.server = .etcd
        $0.alarms = [.init(memberID: 102, alarm: .nospace)]
      }
    ),
    Row(
      "Writes are rejected: the CORRUPT alarm is raised for c",
      ["martletctl endpoint hashkv --cluster", replaceC, "martletctl alarm disarm"],
      three {
        $0.alarms = [.init(memberID: 103, alarm: .corrupt)]
        $0.server = .etcd
      }
    ),
  ]

  @Test(arguments: healthy) func healthyClusters(_ row: Row) { row.check(.healthy) }
  @Test(arguments: degraded) func degradedClusters(_ row: Row) { row.check(.degraded) }
  @Test(arguments: unavailable) func unavailableClusters(_ row: Row) { row.check(.unavailable) }

  /// The ID of the first member is 65 in hexadecimal, and that of the third is 67.
  @Test func commandsUseTheIDWhenTheNameIsAmbiguousOrUnsafe() {
    for name in ["a", "65", "x; reboot", "-x", "", "x\u{1b}[2J\n"] {
      let assessment = Assessment(ClusterView("a", "b", name) { $0.stop(2) })
      #expect(assessment.commands == ["martletctl member replace 67"])
      #expect(!assessment.text().contains("\u{1b}"))
    }
  }

  @Test func verdictsWithoutAView() {
    let down = EndpointResult("x:1", .unreachable(.init(.other, "connection refused")))
    let rows: [([EndpointResult], String, Bool?)] = [
      ([down], "Unreachable: cannot connect to x:1", nil),
      ([down, down], "Unreachable: cannot connect to any of the 2 endpoints", nil),
      ([down, .init("y:1", .leaderless("login"))], "No quorum: there is no leader at y:1", false),
      (
        [down, .init("y:1", .noReport("denied"))], "Unknown: no endpoint describes the cluster", nil
      ),
    ]
    for (endpoints, verdict, hasQuorum) in rows {
      let assessment = Assessment(endpoints, now: testTime)
      #expect(assessment.verdict == verdict && assessment.hasQuorum == hasQuorum)
      #expect(assessment.health == .unavailable)
      #expect(assessment.quorumExplanation == (hasQuorum == nil ? nil : verdict))
    }
  }

  @Test func aClientWithoutCredentialsIsToldWhereToGetThem() {
    let closed = EndpointResult("x:1", .unreachable(.init(.closed, "closed")))
    let commands = Assessment([closed], now: testTime).commands
    #expect(commands == ["martlet admin-config --data-dir DIRECTORY"])
  }

  @Test func onlyAMissingQuorumExplainsATimeout() {
    let majority = Self.three { $0.stop(2) }
    #expect(Assessment(majority).quorumExplanation == nil)
    #expect(
      Assessment(majority, Self.isolated).quorumExplanation
        == "No quorum at e103: its member is cut off from the others"
    )
  }

  @Test(
    arguments: [(31, nil), (3, "expires in 3 days"), (-2, "expired 2 days ago")]
      as [(Int64, String?)]
  )
  func theCertificateOfTheClient(_ days: Int64, _ expiry: String?) {
    let assessment = Assessment(
      [EndpointResult("e", .view(ClusterView("a") { $0.isManaged = true }))],
      certificate: .init(
        file: "c.pem",
        record: .init(
          user: "alice",
          issued: testTime + (days - 365) * 86_400,
          expires: testTime + days * 86_400
        )
      ),
      now: testTime
    )
    #expect(assessment.problems.first?.summary == expiry.map { "this client's certificate \($0)" })
    #expect(assessment.commands.isEmpty == (expiry == nil))
  }

  @Test(
    arguments: [
      (365, true, ""), (365, false, " --renewable=false"), (30, true, " --ttl 720h --renewable"),
      (30, false, " --ttl 720h"),
    ] as [(Int64, Bool, String)]
  )
  func theRemedyIssuesTheSameKindOfCertificate(days: Int64, isRenewable: Bool, flags: String) {
    let record = Martletpb.CertificateRecord(
      serial: isRenewable ? CertificateSerial.original().text : String(repeating: "5", count: 40),
      user: "alice",
      issued: testTime - days * 86_400 + 60,
      expires: testTime + 60
    )
    let assessment = Assessment(
      [EndpointResult("e", .view(ClusterView("a") { $0.isManaged = true }))],
      certificate: .init(file: "c.pem", record: record),
      now: testTime
    )
    #expect(assessment.commands == ["martletctl user certificate alice --force" + flags])
  }

  /// With a password, a member without a leader describes nothing.
  @Test func aLeaderlessStrangerBesideTheOnlyVoterIsAWarning() {
    func health(beside view: ClusterView) -> Assessment.Health {
      let results = [EndpointResult("a:1", .view(view)), EndpointResult("x:1", .leaderless(""))]
      return Assessment(results, now: testTime).health
    }
    #expect(health(beside: ClusterView("a")) == .degraded)
    #expect(health(beside: ClusterView("a", "b", "c")) == .healthy)
  }
}
