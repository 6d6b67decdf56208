import Logging
import MartletProto
import MartletRPC
import NIOCore

/// Replaces the addresses of the cluster's servers by those that its members publish, at regular
/// intervals.
struct EndpointSync: Sendable {
  let upstream: Upstream
  let logger: Logger
  let makeEndpoints: @Sendable (_ urls: [String]) -> [UpstreamEndpoint]

  private static let callTimeout = TimeAmount.seconds(5)

  /// Runs until the task is cancelled.
  func run(every interval: Duration) async {
    while (try? await Task.sleep(for: interval)) != nil { await sync() }
  }

  /// Stops waiting when the task is cancelled, so that a silent server cannot delay the proxy's exit.
  private func memberList() async throws -> Etcdserverpb.MemberListResponse {
    let response = upstream.eventLoop.makePromise(of: Etcdserverpb.MemberListResponse.self)
    response.completeWith(
      upstream.query(
        "/etcdserverpb.Cluster/MemberList",
        Etcdserverpb.MemberListRequest(linearizable: true),
        timeout: Self.callTimeout
      )
    )
    return try await withTaskCancellationHandler {
      try await response.futureResult.get()
    } onCancel: {
      response.fail(CancellationError())
    }
  }

  /// Asks for the addresses once. After a failure, the servers stay as they are until the next time.
  private func sync() async {
    do {
      let list = try await memberList()
      // Learners answer hardly any requests. Members that have not started publish no addresses.
      let urls = list.members.filter { !$0.isLearner }.flatMap(\.clientURLs)
      let endpoints = makeEndpoints(urls)
      guard !endpoints.isEmpty else { return }
      let hasChanged = try await upstream.eventLoop.submit { upstream.replace(with: endpoints) }
        .get()
      guard hasChanged else { return }
      logger.info(
        "updated the endpoints from the member list",
        metadata: ["endpoints": "\(endpoints.map(\.address.description).joined(separator: ","))"]
      )
    } catch {
      guard !Task.isCancelled else { return }
      logger.warning("failed to fetch the member list", metadata: ["error": "\(error)"])
    }
  }
}
