package import MartletBase
package import MartletProto

/// The result of examining one endpoint.
package struct EndpointResult: Sendable {
  package enum Outcome: Sendable {
    case view(ClusterView)
    /// The endpoint did not describe its cluster, for this reason, but it did reveal that it has no leader.
    case leaderless(String)
    /// The endpoint accepted the connection, but did not describe its cluster.
    case noReport(String)
    /// Like `noReport`, because the member is starting or does not keep up.
    case notReady
    /// Like `noReport`, because the member is repairing damaged files.
    case repairing
    /// Like `noReport`, at a standby that needs credentials.
    case lockedStandby
    case unreachable(ConnectionFault)
  }

  package var endpoint: String
  package var outcome: Outcome

  package init(_ endpoint: String, _ outcome: Outcome) {
    self.endpoint = endpoint
    self.outcome = outcome
  }

  var view: ClusterView? { if case .view(let view) = outcome { view } else { nil } }

  var isRepairing: Bool { if case .repairing = outcome { true } else { false } }

  var isClosed: Bool {
    switch outcome {
    case .unreachable(let fault): [.closed, .other].contains(fault.kind)
    case .notReady: true
    default: false
    }
  }

  var isLeaderless: Bool { if case .leaderless = outcome { true } else { false } }

  /// Why there is no view.
  func failure(isManaged: Bool = false) -> String? {
    switch outcome {
    case .view: nil
    case .leaderless(let text), .noReport(let text): Wording.printable(text)
    case .notReady: "the member is not ready"
    case .repairing: "the member is repairing damaged files"
    case .lockedStandby: "it is a standby, and its primary has enabled authentication"
    case .unreachable(let fault):
      Wording.printable(Wording.clause(fault.text(isManaged: isManaged)))
    }
  }
}

/// A cluster as one of its members, the observer, sees it.
package struct ClusterView: Sendable {
  /// The server that the observer runs. Only `martlet` reports on its peers.
  package enum Server: Sendable {
    case martlet, etcd
    /// Martlet behind a proxy that forwards only etcd's API.
    case proxiedMartlet
  }

  package var server = Server.martlet
  package var clusterID: UInt64 = 0
  package var observerID: UInt64 = 0
  package var revision: Int64 = 0
  package var members: [MemberHealth] = []
  package var alarms: [Etcdserverpb.AlarmMember] = []
  /// 0 when it is unknown.
  package var featureLevel: UInt64 = 0
  package var isManaged = false
  /// False if it is unknown.
  package var isAuthDisabled = false
  /// Whether the observer has just served a linearizable read.
  package var isQuorumConfirmed = false

  /// The settings that are set.
  var settings: [Martletpb.Setting] = []
  var isBackupPaused = false
  /// See `ClusterReportResponse.awaits_successor`.
  var awaitsSuccessor: Bool = false

  /// Nil unless the cluster is managed.
  package var authorities: Martletpb.AuthorityReport?

  /// The limits of prefixes that the caller may see, and their use.
  var limits: [LimitStatus] = []

  /// Pairs of running members of which the first cannot reach the second, according to other observers.
  var brokenLinks: [(from: UInt64, to: MemberHealth)] = []

  package init() {}

  var observer: MemberHealth? { members.first { $0.id == observerID } }
  var voters: [MemberHealth] { members.filter { $0.role == .voter } }
  var quorumSize: Int { voters.count / 2 + 1 }

  /// The member that claims to lead in the highest term, or else the one that others follow in the highest term.
  var leaderID: UInt64? {
    let claims = members.filter { $0.report?.leaderID == $0.id }
    let reports = (claims.isEmpty ? members : claims).compactMap(\.report)
    return reports.filter { $0.leaderID != 0 }.max { $0.raftTerm < $1.raftTerm }?.leaderID
  }

  /// An observer that lags or whose disk hangs cannot confirm a quorum, but the reports of its peers still show one.
  var hasQuorum: Bool {
    let working = voters.filter(\.isWorking)
    if isQuorumConfirmed { return true }
    guard server == .martlet, let leaderID, leaderID != observerID,
      working.contains(where: { $0.id == leaderID && $0.report?.leaderID == leaderID })
    else { return false }
    return working.count { $0.report?.leaderID == leaderID } >= quorumSize
  }

  /// The member's display name, or its ID if it is no longer a member.
  func name(of id: UInt64) -> String {
    members.first { $0.id == id }?.label ?? String(id, radix: 16)
  }

  /// The member's name if that is unambiguous and safe in a shell, and its ID otherwise.
  func argument(for member: MemberHealth) -> String {
    let isAmbiguous = members.contains {
      $0.id != member.id && ($0.name == member.name || $0.id == UInt64(member.name, radix: 16))
    }
    let isPlain: Bool = ShellText.isPlain(member.name) && !member.name.hasPrefix("-")
    return isPlain && !isAmbiguous ? member.name : member.hexID
  }
}

/// One member of a `ClusterView`.
package struct MemberHealth: Sendable {
  package enum Role: String, Sendable {
    case voter, learner
    case readReplica = "read replica"
  }

  package enum State: String, Sendable {
    case up, down
    /// It responds to the client, but not to the observer.
    case cutOff = "cut off"
    /// It was added, and has never run.
    case notStarted = "not started"
    /// The observer does not report the member's state.
    case unknown
  }

  package var id: UInt64
  /// Empty for a member that was added without a name and has not started.
  package var name: String
  package var role = Role.voter
  package var state = State.up
  package var peerURLs: [String] = []
  package var clientURLs: [String] = []
  /// Why the observer's call to the member failed; nil if it did not.
  package var fault: ConnectionFault?
  /// How long the observer has been without a connection to it.
  package var downSeconds: Int64?
  package var isDownTimeLowerBound = false
  /// Its client port reports a repair. While a repair is delayed, its peers see it as down.
  var awaitsRepair = false
  /// One of its client URLs was asked, and refuses connections or calls.
  var isEndpointClosed = false
  /// How often the observer has seen it restart within the last ten minutes.
  var recentStarts: UInt64 = 0
  /// Only while other members run Martlet.
  var runsEtcd = false
  /// With the product's name, as in `etcd 3.5.16`; empty when it is unknown.
  package var version = ""
  package var report: Martletpb.MemberReport?

  package init(id: UInt64, name: String) {
    self.id = id
    self.name = name
  }

  var failure: String { Wording.clause(fault?.description ?? "") }
  var hexID: String { String(id, radix: 16) }
  var label: String { name.isEmpty ? hexID : Wording.printable(name) }

  /// Whether the endpoint is one of its client URLs, with or without the scheme.
  func isAdvertised(at endpoint: String) -> Bool {
    clientURLs.contains { $0 == endpoint || $0.hasSuffix("://\(endpoint)") }
  }

  /// The client URL for a suggested command: one with TLS, if there is one.
  var preferredURL: String? { clientURLs.first { $0.hasPrefix("https://") } ?? clientURLs.first }

  /// Whether it can acknowledge writes, as far as is known.
  var isWorking: Bool {
    guard state == .up || state == .unknown else { return false }
    return report.map { !$0.isRepairing && $0.divergence == nil && $0.diskFailure.isEmpty } ?? true
  }

  /// The share of the quota that is used; nil when there is no quota, or it is unknown.
  var quotaPercent: Int? {
    guard let report, report.quotaBytes > 0 else { return nil }
    return Int(clamping: Int128(report.dbBytesInUse) * 100 / Int128(report.quotaBytes))
  }
}
