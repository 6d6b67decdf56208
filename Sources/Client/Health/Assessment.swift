import MartletBase
package import MartletClient
import MartletProto

/// The verdict on a cluster, with its problems and their remedies. A pure function of the
/// endpoints' responses.
package struct Assessment: Sendable {
  package enum Health: String, Sendable {
    case healthy
    /// The cluster accepts writes, but an operator must act.
    case degraded
    /// The cluster rejects writes, or no endpoint describes it.
    case unavailable
  }

  package private(set) var health = Health.unavailable
  /// One line, such as `Healthy: 3 of 3 members`.
  package private(set) var verdict = ""
  /// Nil when it is unknown.
  package private(set) var hasQuorum: Bool?
  /// The most severe first.
  package private(set) var problems: [Problem] = []
  /// The views of all endpoints combined; nil when there is none.
  package let cluster: ClusterView?
  let endpoints: [EndpointResult]
  let certificate: ClientCertificate?
  /// In seconds since 1970.
  let now: Int64

  /// `now` is in seconds since 1970.
  package init(
    _ endpoints: [EndpointResult],
    certificate: ClientCertificate? = nil,
    now: Int64
  ) {
    self.endpoints = endpoints
    self.certificate = certificate
    self.now = now
    var combined = ClusterView(combining: endpoints.compactMap(\.view))
    combined?.noteFailures(at: endpoints)
    cluster = combined
    guard let cluster else {
      assessWithoutView()
      return
    }
    let isStandby = cluster.standby != nil
    hasQuorum = isStandby ? nil : cluster.hasQuorum
    // A standby's alarms are those of its primary.
    var found =
      isStandby
      ? cluster.standbyProblems + cluster.diskSpaceProblems
      : cluster.availabilityProblems(asked: endpoints.map(\.endpoint)) + cluster.alarmProblems
        + cluster.spaceProblems + cluster.limitProblems
    // Causes come before their effects, but slowness does not explain a member that is down.
    let slowness: [Problem] = cluster.slownessProblems
    found = cluster.voters.allSatisfy(\.isWorking) ? slowness + found : found + slowness
    found =
      cluster.divergenceProblems + cluster.upgradeProblems + cluster.excludedMemberProblems
      + cluster.certificateProblems(now: now, haveExpired: true) + found + cluster.keptFileProblems
    found += cluster.replacementProblems + cluster.recordedTimeProblems
    found += cluster.machineProblems + cluster.handshakeProblems + cluster.processProblems
    found += cluster.settingProblems + cluster.unequalSpaceProblems
    found += cluster.auditProblems + cluster.accessProblems
    found +=
      cluster.backupProblems + cluster.certificateProblems(now: now, haveExpired: false)
      + ownCertificateProblems
    found += cluster.credentialProblems(now: now, except: certificate?.record.serial)
    found += cluster.clockProblems(now: now) + endpointProblems(cluster) + cluster.notes
    found = cluster.deployed(found)
    problems = [.critical, .warning, .note].flatMap { level in found.filter { $0.severity == level }
    }
    switch problems.first?.severity {
    case .critical:
      health = .unavailable
      verdict = criticalVerdict(cluster)
    case .warning:
      health = .degraded
      verdict = degradedVerdict(cluster)
    case .note, nil:
      health = .healthy
      verdict = Self.healthyVerdict(cluster)
    }
  }

  /// Why a request has timed out, if a missing quorum or the state of an endpoint is the reason.
  package var quorumExplanation: String? {
    if hasQuorum == false { return verdict }
    for member in endpoints.compactMap(\.view?.observer) {
      guard let failure = member.report?.diskFailure, !failure.isEmpty else { continue }
      return "Member \(member.label) cannot write to its disk: \(Wording.printable(failure))"
    }
    if let member = endpoints.compactMap(\.view?.observer).first(where: { $0.readiness == .lagging }
    ) {
      return "Member \(member.label) does not keep up with the others, and accepts no requests"
    }
    let isolated = endpoints.first {
      $0.isLeaderless || ($0.view?.hasQuorum == false && $0.view?.standby == nil)
    }
    return isolated.map { "No quorum at \($0.endpoint): its member is cut off from the others" }
  }

  // MARK: Verdicts

  private static func healthyVerdict(_ cluster: ClusterView) -> String {
    if cluster.standby != nil { return "Healthy: a read-only standby that follows its backup" }
    let voters = cluster.voters
    let up = voters.count { $0.state == .up }
    let total = Wording.count(voters.count, "member")
    let others = [MemberHealth.Role.readReplica, .learner].compactMap { role in
      let count = cluster.members.count { $0.role == role }
      return count == 0 ? nil : Wording.count(count, role.rawValue)
    }
    let first =
      up == voters.count
      ? "\(up) of \(total)" : "a quorum is confirmed; \(up) of \(total) examined"
    return "Healthy: " + ([first] + others).joined(separator: ", ")
  }

  private func degradedVerdict(_ cluster: ClusterView) -> String {
    var clauses = [problems[0].summary]
    var further = problems.count { $0.severity == .warning } - 1
    let failed = cluster.standby == nil ? cluster.voters.filter { !$0.isWorking } : []
    if failed.count > 1, problems[0].code != .certificateExpiring {
      let state = failed.allSatisfy { $0.state == .down } ? "down" : "not working"
      clauses = ["\(Wording.list(failed.map(\.label))) are \(state)"]
      further -= failed.count - 1
    }
    if !failed.isEmpty {
      let spare = cluster.voters.count - failed.count - cluster.quorumSize
      switch spare {
      case 1...: clauses.append("the cluster tolerates \(Wording.count(spare, "more failure"))")
      case 0: clauses.append("one more failure stops writes")
      // A member can fail between the confirmation of the quorum and its report.
      default: clauses.append("the quorum may be lost")
      }
    }
    let rest = further > 0 ? " (and \(Wording.count(further, "more problem")))" : ""
    return "Degraded: " + clauses.joined(separator: "; ") + rest
  }

  private func criticalVerdict(_ cluster: ClusterView) -> String {
    (cluster.hasQuorum ? "Writes are rejected: " : "No quorum: ") + problems[0].summary
  }

  // MARK: Endpoints

  private mutating func assessWithoutView() {
    let leaderless = endpoints.filter(\.isLeaderless)
    let isAnyConnected = endpoints.contains {
      if case .unreachable = $0.outcome { false } else { !$0.isLeaderless }
    }
    if !leaderless.isEmpty, !isAnyConnected {
      hasQuorum = false
      verdict = "No quorum: there is no leader at \(Wording.list(leaderless.map(\.endpoint)))"
    } else if isAnyConnected {
      verdict = "Unknown: no endpoint describes the cluster"
    } else {
      let only = endpoints.count == 1 ? endpoints[0].endpoint : nil
      verdict =
        "Unreachable: cannot connect to \(only ?? "any of the \(endpoints.count) endpoints")"
    }
    problems =
      endpoints.map { Self.problem(with: $0, .critical, steps(for: $0)) } + ownCertificateProblems
  }

  private static func problem(
    with result: EndpointResult,
    _ severity: Problem.Severity,
    _ steps: [Remedy]
  ) -> Problem {
    let (code, state): (ProblemCode, String) =
      switch result.outcome {
      case .unreachable: (.endpointUnreachable, "is unreachable")
      case .leaderless: (.endpointLeaderless, "has no leader")
      case .repairing: (.memberRepairing, "does not describe its cluster")
      case .noReport, .notReady, .lockedStandby, .view:
        (.endpointNoReport, "does not describe its cluster")
      }
    return Problem(
      code,
      severity,
      "\(result.endpoint) \(state)",
      cause: result.failure() ?? "",
      steps
    )
  }

  /// The remedies when no endpoint describes the cluster.
  private func steps(for result: EndpointResult) -> [Remedy] {
    let relay = "If this is a gateway, proxy or tunnel, check the members behind it."
    switch result.outcome {
    case .unreachable(let fault):
      let check =
        "Check that the member is running, and that --endpoints and the TLS flags are right."
      let credentials = Remedy(
        "If the cluster was created by martlet init, get credentials on a member's machine:",
        Remedy.adminConfigCommand
      )
      let lacksCredentials =
        certificate == nil && (fault.kind.isOfTLS || fault.kind == .closed)
      return [.init("\(check) \(relay)")] + (lacksCredentials ? [credentials] : [])
    case .leaderless:
      return [
        .start(
          "Start the members that are down. If all are running, check the network between them."
        ),
        .init(
          "As a last resort, if a majority can never return, stop all members and run this on a survivor, with its --encryption-key-file and --wal-dir if it has them. The latest writes may be lost:",
          "martletutl recover --data-dir DIRECTORY"
        ),
      ]
    case .lockedStandby: return Self.lockedStandbySteps
    case .repairing:
      return [
        .start("Start an intact member, from which it then repairs itself."),
        .init(
          "If every member reports damage, remove the cause. Then stop each member, run `martletutl set-aside restore` with its --data-dir, and start it."
        ),
      ]
    case .notReady:
      return [.init("Ask another member, or wait until this one has caught up. \(relay)")]
    case .noReport, .view:
      return [.init("Check the credentials and the member's log. \(relay)")]
    }
  }

  /// An endpoint that fails says nothing about the cluster: its member may have been removed.
  private func endpointProblems(_ cluster: ClusterView) -> [Problem] {
    endpoints.compactMap { result in
      if let problem = Self.formerClusterProblem(at: result, beside: cluster) { return problem }
      guard let view = result.view else {
        let isMember = cluster.members.contains { $0.isAdvertised(at: result.endpoint) }
        let step =
          "If its member was removed, delete it from --endpoints or the configuration file."
        var problem: Problem = Self.problem(with: result, .note, isMember ? [] : [.init(step)])
        problem.cause = result.failure(isManaged: cluster.isManaged) ?? ""
        return problem
      }
      if view.standby != nil, cluster.standby == nil {
        let step = "It rejects writes. Remove it from --endpoints, and ask it separately."
        return Problem(.endpointStandby, .note, "\(result.endpoint) is a standby", [.init(step)])
      }
      if view.clusterID == cluster.clusterID, view.isQuorumConfirmed, cluster.isQuorumConfirmed,
        view.voters.count == 1, cluster.voters.count > 2
      {
        let step = Remedy(
          "It was recovered while the others kept their quorum, and both sides accept writes. Export what you need from one side, stop it, and add its machines to the other."
        )
        let summary: String = "\(result.endpoint) has become a cluster of its own"
        return Problem(.endpointOtherCluster, .warning, summary, [step])
      }
      guard view.clusterID != cluster.clusterID else { return nil }
      return Problem(
        .endpointOtherCluster,
        .warning,
        "\(result.endpoint) belongs to another cluster",
        cause: "its cluster ID is \(String(view.clusterID, radix: 16))",
        [.init("Remove it from --endpoints, here and in all other clients.")]
      )
    }
  }

  /// A founder that has lost its data directory is a healthy cluster of one, with the ID of the cluster that it has left.
  private static func formerClusterProblem(
    at result: EndpointResult,
    beside cluster: ClusterView
  ) -> Problem? {
    guard cluster.voters.count == 1, cluster.hasQuorum, cluster.standby == nil else { return nil }
    if let view = result.view {
      guard view.clusterID == cluster.clusterID, view.standby == nil, view.voters.count > 1,
        !cluster.members.contains(where: { $0.id == view.observerID })
      else { return nil }
    } else {
      guard result.isLeaderless,
        !cluster.members.contains(where: { $0.isAdvertised(at: result.endpoint) })
      else { return nil }
    }
    let only: String = cluster.voters[0].label
    let steps: [Remedy] = [
      .init(
        "If the data directory of \(only) was emptied or restored by mistake, stop \(only), which has founded a second cluster. Then ask the other members."
      ),
      .init("Otherwise stop the member at that endpoint, and remove it from --endpoints."),
    ]
    let summary = "\(result.endpoint) is a member of a cluster that \(only) does not know"
    return Problem(.endpointOtherCluster, .warning, summary, steps)
  }

  private var ownCertificateProblems: [Problem] {
    guard let certificate,
      let problem = Problem(own: certificate, isManaged: cluster?.isManaged, now: now)
    else { return [] }
    return [problem]
  }
}
