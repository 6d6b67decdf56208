import CoreMetrics
import MartletMember
import MartletRPCServer
import MartletReplica
import MartletStandby
import MartletTelemetry

/// The health checks /health, /livez and /readyz, as in etcd. Checks that need a leader fail at
/// once when there is none. On a standby, `following` takes the place of the linearizable read.
struct Probes {
  let member: LocalMember
  let standby: Standby?
  let read: LivenessRead
  let space: SpaceMonitor
  let metrics: MemberMetrics

  /// A path with several checks, each of which also has a path of its own below it.
  enum Kind: String {
    /// Whether the member works; if not, a restart may help.
    case livez
    /// Whether the member is ready to serve clients.
    case readyz

    var checks: [Check] {
      switch self {
      case .livez: [.serializableRead]
      case .readyz: [.dataCorruption, .serializableRead, .linearizableRead, .nonLearner]
      }
    }
  }

  /// /health: succeeds when no alarm is raised, apart from those in `exclude`, and a read succeeds.
  /// The read is linearizable unless `serializable=true`.
  func health(_ query: FormValues) async -> HTTPResponse {
    if let reason = await healthFailure(query) {
      metrics.healthFailures.increment()
      return json(503, #"{"health":"false","reason":"\#(reason)"}"# + "\n")
    }
    metrics.healthSuccesses.increment()
    return json(200, #"{"health":"true","reason":""}"#)
  }

  private func healthFailure(_ query: FormValues) async -> String? {
    if member.status.integrity.isUntrusted { return "REPAIRING" }
    if member.status.integrity.divergence != nil { return "ALARM CORRUPT" }
    if let alarm = alarm(excluding: Set(query.texts("exclude"))) { return "ALARM \(alarm)" }
    let isSerializable = query.texts("serializable").first == "true"
    if !isSerializable, let standby, !standby.isServable || standby.failure != nil {
      return "STANDBY NOT FOLLOWING"
    }
    let isLocal = isSerializable || standby != nil
    guard isLocal || member.status.hasLeader else { return "RAFT NO LEADER" }
    let check: Check = isLocal ? .serializableRead : .linearizableRead
    return await failure(of: check).map { "RANGE ERROR:\($0)" }
  }

  /// The first raised alarm that is not excluded, by its name in etcd.
  private func alarm(excluding excluded: Set<String>) -> String? {
    let alarms =
      member.status.alarms.alarms.map { "\($0.type)" } + (space.rejectsWrites ? ["NOSPACE"] : [])
    return alarms.first { !excluded.contains($0) }.map {
      ["NOSPACE", "CORRUPT"].contains($0) ? $0 : "UNKNOWN"
    }
  }

  /// /livez and /readyz: runs all checks but those in `exclude`, or only the one that a sub-path
  /// names.
  func answer(_ kind: Kind, only name: String?, _ query: FormValues) async -> HTTPResponse {
    var checks = kind.checks.map { $0 == .linearizableRead && standby != nil ? .following : $0 }
    if let name {
      checks.removeAll { $0.rawValue != name }
      if checks.isEmpty { return .notFound }
    } else {
      let excluded = Set(query.texts("exclude"))
      checks.removeAll { excluded.contains($0.rawValue) }
    }
    var lines = ""
    var isPassed = true
    for check in checks {
      let reason = await failure(check, of: kind)
      metrics.note(check: check.rawValue, type: kind.rawValue, isPassed: reason == nil)
      if let reason {
        lines += "[-]\(check.rawValue) failed: \(reason)\n"
        isPassed = false
      } else {
        lines += "[+]\(check.rawValue) ok\n"
      }
    }
    guard isPassed else { return HTTPResponse(status: 503, text: lines + "\n") }
    return HTTPResponse(status: 200, text: (query["verbose"] != nil ? lines : "") + "ok\n")
  }

  /// A member under repair is alive, because a restart would only delay the repair, but it is not ready.
  private func failure(_ check: Check, of kind: Kind) async -> String? {
    guard member.status.integrity.isUntrusted, check != .nonLearner else {
      return await failure(of: check)
    }
    return kind == .livez ? nil : "the member is being repaired"
  }

  /// Why the check fails now, or nil when it passes.
  private func failure(of check: Check) async -> String? {
    switch check {
    case .dataCorruption:
      let hasDiverged = member.status.integrity.divergence != nil
      return hasDiverged || member.status.alarms.hasCorruption ? "alarm activated: CORRUPT" : nil
    case .serializableRead:
      return await read.failure()?.description
    case .linearizableRead:
      let failure: RequestError? = await member.linearizableReadFailure()
      if failure == .lagging { return "the member does not keep up with its cluster" }
      return failure?.description
        ?? (member.readiness.servesClients ? nil : "the member is not ready")
    case .nonLearner:
      return member.status.isLearner ? "not supported for learner" : nil
    case .following:
      // Probes need no authentication, so they do not reveal the cause with its URL.
      guard standby?.isServable == true else { return "the standby has no data yet" }
      return standby?.failure == nil ? nil : "the standby cannot follow its backup"
    }
  }

  private func json(_ status: Int, _ text: String) -> HTTPResponse {
    HTTPResponse(status: status, text: text, contentType: "application/json")
  }
}

/// One check of a member's health. Raw values are etcd's names of the checks, apart from `following`.
enum Check: String {
  case dataCorruption = "data_corruption"
  case serializableRead = "serializable_read"
  case linearizableRead = "linearizable_read"
  case nonLearner = "non_learner"
  case following
}
