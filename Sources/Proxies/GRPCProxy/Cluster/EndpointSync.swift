import Logging
import MartletProto
import MartletRPC
import NIOCore
import Synchronization

/// Replaces the addresses of the cluster's servers by those that its members publish, at regular
/// intervals.
final class EndpointSync: Sendable {
  private let interval: Duration
  private let upstream: Upstream
  private let logger: Logger
  private let makeEndpoints: @Sendable ([String]) throws -> [ProxyEndpoint]
  private let task = Mutex<Task<Void, Never>?>(nil)

  private static let callTimeout = TimeAmount.seconds(5)

  init(
    interval: Duration,
    upstream: Upstream,
    logger: Logger,
    makeEndpoints: @escaping @Sendable ([String]) throws -> [ProxyEndpoint]
  ) {
    self.interval = interval
    self.upstream = upstream
    self.logger = logger
    self.makeEndpoints = makeEndpoints
  }

  func start() {
    let task = Task {
      while (try? await Task.sleep(for: interval)) != nil { await sync() }
    }
    self.task.withLock { $0 = task }
  }

  func stop() {
    task.withLock { $0 }?.cancel()
  }

  /// Asks for the addresses once. After a failure, the servers stay as they are until the next time.
  private func sync() async {
    do {
      let list: Etcdserverpb.MemberListResponse = try await upstream.unary(
        "/etcdserverpb.Cluster/MemberList",
        Etcdserverpb.MemberListRequest(linearizable: true),
        timeout: Self.callTimeout
      )
      // Learners answer hardly any requests. Members that have not started publish no addresses.
      let urls = list.members.filter { !$0.isLearner }.flatMap(\.clientURLs)
      let endpoints = try makeEndpoints(urls)
      guard !endpoints.isEmpty else { return }
      let upstream = upstream
      let hasChanged = try await upstream.eventLoop.submit {
        upstream.replace(with: endpoints.map(UpstreamEndpoint.init))
      }.get()
      guard hasChanged else { return }
      logger.info(
        "the endpoints are those that the members publish",
        metadata: ["endpoints": "\(endpoints.map(\.address.description).joined(separator: ","))"]
      )
    } catch {
      logger.warning("cannot ask for the members' addresses", metadata: ["error": "\(error)"])
    }
  }
}
