import MartletProto
import MartletRPC

/// Leases. The keys attached to a lease are deleted when it expires. `Client.withLease` renews one
/// as long as a closure runs. Calls throw the common errors of ``ClientError``, and all except `grant` are safe to repeat.
public struct Leases: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> Leases {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// The server reports an unknown lease by the TTL in its response, not by an error.
  private static let notFound = ClientError(
    .leaseNotFound,
    "etcdserver: requested lease not found",
    outcome: .refused
  )

  /// A lease as the server granted it.
  public struct Grant: Hashable, Sendable {
    public var header: ResponseHeader
    public var id: LeaseID
    /// The lease's time to live. Servers raise a TTL below their minimum.
    public var ttl: Duration
  }

  /// A lease at some moment.
  public struct Status: Hashable, Sendable {
    public var header: ResponseHeader
    public var id: LeaseID
    /// The remaining time to live.
    public var timeLeft: Duration
    /// The time to live that was granted.
    public var ttl: Duration
    /// The keys bound to it, when they were asked for.
    public var keys: [[UInt8]]
  }

  /// Returns a new lease. `ttl` is rounded up to whole seconds. Throws `leaseTTLTooLarge` or `noSpace`.
  ///
  /// Without an `id`, the server chooses one, and repeating the call creates a second lease. If `id` is taken, also by an
  /// earlier attempt, it throws `leaseExists`.
  public func grant(ttl: Duration, id: LeaseID? = nil) async throws(ClientError) -> Grant {
    try await grantSince(ttl: ttl, id: id, .write).grant
  }

  /// Grants a lease. `start` is when the successful attempt was sent: the TTL counts from then at
  /// the earliest, however long earlier attempts took. With `.repeatable`, their leases are left to expire.
  func grantSince(
    ttl: Duration,
    id: LeaseID? = nil,
    _ effect: RequestEffect
  ) async throws(ClientError) -> (grant: Grant, start: ContinuousClock.Instant) {
    let request = Etcdserverpb.LeaseGrantRequest(ttl: ttl.wholeSeconds, id: id?.rawValue ?? 0)
    let (response, start) = try await scope.call("Lease/LeaseGrant", effect) {
      attempt async throws(RPCError) in
      let start = ContinuousClock().now
      let options = attempt.options
      return (try await LeaseClient(attempt.client).leaseGrant(request, options: options), start)
    }
    let grant = Grant(
      header: ResponseHeader(response.header),
      id: LeaseID(rawValue: response.id),
      ttl: .seconds(response.ttl)
    )
    return (grant, start)
  }

  /// Revokes a lease and deletes its keys. Throws `leaseNotFound` if it has expired or is already revoked.
  public func revoke(_ id: LeaseID) async throws(ClientError) {
    try await revoke(id, .write)
  }

  func revoke(
    _ id: LeaseID,
    _ effect: RequestEffect,
    onAttempt: () -> Void = {}
  ) async throws(ClientError) {
    let request = Etcdserverpb.LeaseRevokeRequest(id: id.rawValue)
    _ = try await scope.call("Lease/LeaseRevoke", effect) { attempt async throws(RPCError) in
      onAttempt()
      return try await LeaseClient(attempt.client).leaseRevoke(request, options: attempt.options)
    }
  }

  /// Renews a lease once. Returns how long it lives from now on; throws `leaseNotFound`.
  @discardableResult
  public func keepAlive(_ id: LeaseID) async throws(ClientError) -> Duration {
    .seconds(try await renew(id).response.ttl)
  }

  /// Renews a lease once. The response's TTL counts from `start`, when the successful attempt was sent.
  func renew(
    _ id: LeaseID
  ) async throws(ClientError) -> (
    response: Etcdserverpb.LeaseKeepAliveResponse, start: ContinuousClock.Instant
  ) {
    let request = Etcdserverpb.LeaseKeepAliveRequest(id: id.rawValue)
    let (response, start) = try await scope.call("Lease/LeaseKeepAlive", .repeatable) {
      attempt async throws(RPCError) in
      let start = ContinuousClock().now
      let call = try await LeaseClient(attempt.client).leaseKeepAlive(options: attempt.options)
      await call.send(request)
      // etcd's gRPC proxy drops a renewal whose stream has ended, so the stream ends after the response.
      var responses = call.responses.makeAsyncIterator()
      guard let response = try await responses.next(isolation: nil) else {
        throw RPCError(.unavailable("the renewal's stream ended"), mayHaveBeenProcessed: true)
      }
      call.finishSending()
      // Releasing the call would cancel it.
      Background.task { try? await call.responses.consume { _ in } }
      return (response, start)
    }
    guard response.ttl > 0 else { throw Self.notFound }
    return (response, start)
  }

  /// The remaining time of a lease; throws `leaseNotFound`.
  public func status(
    of id: LeaseID,
    includesKeys: Bool = false
  ) async throws(ClientError) -> Status {
    let request = Etcdserverpb.LeaseTimeToLiveRequest(id: id.rawValue, keys: includesKeys)
    let response = try await scope.call("Lease/LeaseTimeToLive", .read) {
      attempt async throws(RPCError) in
      try await LeaseClient(attempt.client).leaseTimeToLive(request, options: attempt.options)
    }
    guard response.ttl >= 0 else { throw Self.notFound }
    return Status(
      header: ResponseHeader(response.header),
      id: id,
      timeLeft: .seconds(response.ttl),
      ttl: .seconds(response.grantedTTL),
      keys: response.keys.map { scope.stripped($0) }
    )
  }

  /// Returns the IDs of the leases in the cluster. For a user without the root role, Martlet omits those with a key that the user may not
  /// read, and those of other teams without keys; etcd fails if there is such a key.
  public func list() async throws(ClientError) -> [LeaseID] {
    let response = try await scope.call("Lease/LeaseLeases", .read) {
      attempt async throws(RPCError) in
      let request = Etcdserverpb.LeaseLeasesRequest()
      return try await LeaseClient(attempt.client).leaseLeases(request, options: attempt.options)
    }
    return response.leases.map { LeaseID(rawValue: $0.id) }
  }
}

extension Duration {
  /// Rounded up, at least 1.
  var wholeSeconds: Int64 {
    let (seconds, attoseconds) = components
    return max(1, attoseconds > 0 && seconds < .max ? seconds + 1 : seconds)
  }
}
