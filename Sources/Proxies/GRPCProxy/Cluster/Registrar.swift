import Logging
import MartletProto
import MartletRPC
import NIOCore

/// Keeps the proxy registered: writes a key below the resolver prefix with a lease, and renews the
/// lease. When the lease is lost, the proxy is registered again.
struct Registrar: Sendable {
  let configuration: ProxyConfiguration
  let upstream: Upstream
  let logger: Logger

  private static let callTimeout = TimeAmount.seconds(5)
  /// The time between a failure and the next attempt.
  private static let retryDelay = Duration.seconds(1)
  /// How many times a lease is renewed during its TTL.
  private static let renewalsPerTTL = 3

  /// Runs until the task is cancelled, and then removes the registration.
  func run() async {
    var lease: Int64?
    while !Task.isCancelled {
      do {
        let id = try await register()
        lease = id
        logger.info("registered the proxy", metadata: ["address": "\(configuration.advertisedURL)"])
        try await keepAlive(id)
        logger.warning("the lease of the registration has expired")
      } catch is CancellationError {
        break
      } catch {
        logger.warning("failed to register the proxy", metadata: ["error": "\(error)"])
      }
      try? await Task.sleep(for: Self.retryDelay)
    }
    guard let lease else { return }
    // If this fails, the registration disappears when its lease expires.
    let _: Etcdserverpb.LeaseRevokeResponse? = try? await upstream.unary(
      "/etcdserverpb.Lease/LeaseRevoke",
      Etcdserverpb.LeaseRevokeRequest(id: lease),
      timeout: Self.callTimeout
    )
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
