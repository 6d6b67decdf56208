import MartletBase
package import MartletClient
import MartletKeyTools
import MartletProto
import MartletRPC

/// Asks each endpoint of a client how it sees the cluster. It never dials the members' advertised URLs, so it works through
/// gateways and tunnels. Thread-safe.
package struct ClusterSurvey: Sendable {
  /// One client for each endpoint: a shared one would make all wait for a login at a member that is cut off.
  private let connections: [(endpoint: String, connection: Connection)]

  /// The further connections to an endpoint that may be a gateway.
  private static let reconnectionsMax = 4
  /// The further surveys after one that has found a member without a leader, and the pause before each.
  private static let repetitionsMax: Int = 2
  private static let repetitionPause = Duration.milliseconds(50)
  private static let metricsTimeout = Duration.seconds(3)

  /// Uses the endpoints and settings of `client`. `timeout` applies to each call. Call `close` at the end.
  package init(as client: Client, timeout: Duration) throws(ClientError) {
    connections = try client.endpoints.map { endpoint throws(ClientError) in
      (endpoint, Connection(client: try client.dedicated(to: endpoint), timeout: timeout))
    }
  }

  package func close() async {
    for (_, connection) in connections { await connection.client.close() }
  }

  /// One assessment, on connections of its own.
  package static func assess(
    _ client: Client,
    timeout: Duration
  ) async throws(ClientError) -> Assessment {
    let survey = try ClusterSurvey(as: client, timeout: timeout)
    let assessment: Assessment = await survey.assess()
    await survey.close()
    return assessment
  }

  /// Examines all endpoints concurrently.
  package func assess() async -> Assessment {
    var assessment: Assessment = await assessOnce()
    // During a leadership transfer, each member has no leader for some milliseconds.
    for _ in 0..<Self.repetitionsMax {
      guard assessment.problems.contains(where: { $0.code == .memberLeaderless }),
        (try? await Task.sleep(for: Self.repetitionPause)) != nil
      else { break }
      assessment = await assessOnce()
    }
    return assessment
  }

  private func assessOnce() async -> Assessment {
    let results = await Concurrency.map(connections, atOnce: .max) { endpoint, connection in
      let first = EndpointResult(endpoint, await Self.examine(endpoint, connection))
      return [first] + (await Self.probeBehindGateway(first, connection))
    }
    return Assessment(
      results.flatMap { $0 },
      certificate: connections.first?.connection.client.ownCertificate,
      now: SystemTime.wallNanoseconds / 1_000_000_000
    )
  }

  /// A gateway may have chosen the one member that is cut off. Reconnects until a member has a quorum or responds twice.
  private static func probeBehindGateway(
    _ first: EndpointResult,
    _ connection: Connection
  ) async -> [EndpointResult] {
    guard let view = first.view, !view.hasQuorum, let observer = view.observer,
      !observer.isAdvertised(at: first.endpoint)
    else { return [] }
    var results: [EndpointResult] = []
    var seen: Set<UInt64> = [view.observerID]
    for _ in 0..<min(reconnectionsMax, view.members.count - 1) {
      guard let client = try? connection.client.dedicated(to: first.endpoint) else { break }
      let outcome = await examine(
        first.endpoint,
        .init(client: client, timeout: connection.timeout)
      )
      await client.close()
      guard case .view(let next) = outcome, seen.insert(next.observerID).inserted else { break }
      results.append(EndpointResult(first.endpoint, outcome))
      if next.hasQuorum { break }
    }
    return results
  }

  private static func examine(
    _ endpoint: String,
    _ connection: Connection
  ) async -> EndpointResult.Outcome {
    do throws(ClientError) {
      try await connection.client.connect(to: endpoint, within: connection.timeout)
    } catch {
      let isSilent = error.code == .deadlineExceeded
      return .unreachable(isSilent ? .silent : error.fault ?? .init(.other, error.message))
    }
    do throws(ClientError) {
      let request = Martletpb.ClusterReportRequest()
      let response: Martletpb.ClusterReportResponse =
        try await connection.call("Reports/ClusterReport", request, isRead: true)
      var view = ClusterView(response)
      if view.isQuorumConfirmed { view.limits = await limits(connection) }
      return .view(view)
    } catch {
      guard error.grpcStatus == Int(RPCCode.unimplemented.rawValue) else {
        return await explain(error, endpoint, connection)
      }
    }
    do throws(ClientError) {
      return try await examineWithoutReports(endpoint, connection)
    } catch {
      return await explain(error, endpoint, connection)
    }
  }

  /// Uses only etcd's API.
  private static func examineWithoutReports(
    _ endpoint: String,
    _ connection: Connection
  ) async throws(ClientError) -> EndpointResult.Outcome {
    let status: Etcdserverpb.StatusResponse =
      try await connection.call("Maintenance/Status", Etcdserverpb.StatusRequest(), isRead: true)
    guard !status.isLearner else {
      let reason = "the member is a learner, which does not list its cluster"
      return status.leader == 0 ? .leaderless(reason) : .noReport(reason)
    }
    let (page, (members, isConfirmed)) = try await concurrently {
      await metrics(of: endpoint, connection)
    } and: { () async throws(ClientError) -> ([Etcdserverpb.Member], Bool) in
      let list: Etcdserverpb.MemberListResponse =
        try await connection.call(
          "Cluster/MemberList",
          Etcdserverpb.MemberListRequest(),
          isRead: true
        )
      var isConfirmed = status.leader != 0
      do throws(ClientError) {
        if isConfirmed { _ = try await connection.range(.init(key: Array("health".utf8))) }
      } catch {
        isConfirmed = !error.mayBeLackOfQuorum
      }
      return (list.members, isConfirmed)
    }
    return .view(
      ClusterView(status, members: members, metrics: page, isQuorumConfirmed: isConfirmed)
    )
  }

  /// The outcome for an endpoint that has accepted the connection and failed a call.
  private static func explain(
    _ error: ClientError,
    _ endpoint: String,
    _ connection: Connection
  ) async -> EndpointResult.Outcome {
    let metrics = await metrics(of: endpoint, connection)
    if metrics?.isRepairing == true { return .repairing }
    let reason =
      switch error.code {
      case .userNameEmpty: "authentication is enabled: use --user, or --cert and --key"
      case .deadlineExceeded: "no response in time"
      default: error.isNotReady ? "the member is not ready" : error.message
      }
    // A standby never has a leader.
    if metrics?.isStandby == true {
      return error.code == .userNameEmpty ? .lockedStandby : .noReport(reason)
    }
    guard metrics?.hasLeader == false else {
      return error.isNotReady ? .notReady : .noReport(reason)
    }
    let isLogin = connection.client.hasPassword && error.mayBeLackOfQuorum
    // A certificate may identify the client too, and etcd describes its cluster to anybody.
    if isLogin, let client = try? connection.client.dedicated(to: endpoint, logsIn: false) {
      let outcome = await examine(endpoint, Connection(client: client, timeout: connection.timeout))
      await client.close()
      if case .view = outcome { return outcome }
    }
    guard isLogin || error.code == .userNameEmpty else { return .leaderless(reason) }
    return .leaderless("a password login needs a quorum; a client certificate works without one")
  }

  private static func limits(_ connection: Connection) async -> [LimitStatus] {
    let request = Martletpb.ListLimitsRequest()
    let response: Martletpb.ListLimitsResponse? =
      try? await connection.call("Limits/ListLimits", request, isRead: true)
    return response?.limits.flatMap(LimitStatus.ofPrefix) ?? []
  }

  private static func metrics(of endpoint: String, _ connection: Connection) async -> HealthMetrics?
  {
    let timeout = min(connection.timeout, metricsTimeout)
    let pages = MemberPages(as: connection.client)
    return (try? await pages.read("/metrics", of: endpoint, timeout: timeout))
      .flatMap(HealthMetrics.init)
  }
}
