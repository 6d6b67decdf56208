import Logging
import MartletProto
import MartletRPC
import NIOCore
import Synchronization

/// Keeps the proxy registered: writes a key below the resolver prefix with a lease, and renews the
/// lease. When the lease is lost, the proxy is registered again.
final class Registrar: Sendable {
  private let configuration: ProxyConfiguration
  private let upstream: Upstream
  private let logger: Logger
  private let task = Mutex<Task<Void, Never>?>(nil)
  private let lease = Mutex<Int64>(0)

  private static let callTimeout = TimeAmount.seconds(5)
  /// The time between a failure and the next attempt.
  private static let retryDelay = Duration.seconds(1)
  /// How many times a lease is renewed during its TTL.
  private static let renewalsPerTTL = 3

  init(_ configuration: ProxyConfiguration, upstream: Upstream, logger: Logger) {
    self.configuration = configuration
    self.upstream = upstream
    self.logger = logger
  }

  func start() {
    let task = Task { await self.run() }
    self.task.withLock { $0 = task }
  }

  /// Removes the registration.
  func stop() async {
    let task = task.withLock { $0 }
    task?.cancel()
    await task?.value
    let id = lease.withLock { $0 }
    guard id != 0 else { return }
    // If this fails, the registration disappears when its lease expires.
    let _: Etcdserverpb.LeaseRevokeResponse? = try? await upstream.unary(
      "/etcdserverpb.Lease/LeaseRevoke",
      Etcdserverpb.LeaseRevokeRequest(id: id),
      timeout: Self.callTimeout
    )
  }

  private func run() async {
    while !Task.isCancelled {
      do {
        let id = try await register()
        lease.withLock { $0 = id }
        logger.info(
          "registered the proxy",
          metadata: ["address": "\(configuration.advertisedURL)"]
        )
        try await keepAlive(id)
        logger.warning("the lease of the registration has expired")
      } catch is CancellationError {
        return
      } catch {
        logger.warning("cannot register the proxy", metadata: ["error": "\(error)"])
      }
      try? await Task.sleep(for: Self.retryDelay)
    }
  }

  private func register() async throws -> Int64 {
    let grant: Etcdserverpb.LeaseGrantResponse = try await upstream.unary(
      "/etcdserverpb.Lease/LeaseGrant",
      Etcdserverpb.LeaseGrantRequest(ttl: configuration.resolverTTLSeconds),
      timeout: Self.callTimeout
    )
    let address = configuration.advertisedURL
    let registration = Registration(address: address, name: configuration.hostName)
    let _: Etcdserverpb.PutResponse = try await upstream.unary(
      "/etcdserverpb.KV/Put",
      Etcdserverpb.PutRequest(
        key: configuration.registrationPrefix + Array(address.utf8),
        value: Array(registration.text.utf8),
        lease: grant.id
      ),
      timeout: Self.callTimeout
    )
    return grant.id
  }

  /// Renews the lease until it has expired. A failed renewal is repeated at the next interval.
  private func keepAlive(_ id: Int64) async throws {
    let interval =
      Duration.seconds(configuration.resolverTTLSeconds) / Self.renewalsPerTTL
    while true {
      try await Task.sleep(for: interval)
      let answer: Etcdserverpb.LeaseKeepAliveResponse? = try? await upstream.unary(
        "/etcdserverpb.Lease/LeaseKeepAlive",
        Etcdserverpb.LeaseKeepAliveRequest(id: id),
        timeout: Self.callTimeout
      )
      if let answer, answer.ttl <= 0 { return }
    }
  }
}
