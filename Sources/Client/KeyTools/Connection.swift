import MartletBase
package import MartletClient
package import MartletProto
import MartletRPC

/// A client that sends the API's wire messages, each call with the same timeout.
package struct Connection: Sendable {
  package let client: Client
  /// The time limit of one call.
  package let timeout: Duration
  /// Nil if linearizable reads fail at a standby.
  package let standbyReads: StandbyReads?

  /// Whether calls that the user's rate limit rejects are repeated. Work that takes many calls then slows down instead
  /// of failing halfway.
  package private(set) var waitsForRate = false
  /// If set, reads wait out any outage, and it is called after each failure.
  package var onOutage: (@Sendable (ClientError) -> Void)?
  /// If set, ranges omit all other keys; see `narrowed(to:in:)`. It has at least one key.
  package internal(set) var readable: PermittedKeys?
  /// A larger response is not received, and fails its call with the kind `messageTooLarge`.
  package var responseBytesMax: Int = .max

  package init(client: Client, timeout: Duration, standbyReads: StandbyReads? = nil) {
    self.standbyReads = standbyReads
    self.client = client
    self.timeout = timeout
  }

  package var waitingForRate: Connection {
    var copy = self
    copy.waitsForRate = true
    return copy
  }

  /// For the work of `Concurrency.map`, which repeats rejected calls itself, with fewer in flight.
  package var withoutWaitingForRate: Connection {
    var copy = self
    copy.waitsForRate = false
    return copy
  }

  /// `isRead`: Whether the client may retry the call after a failure with an unknown outcome.
  package func call<Request: Message, Response: Message>(
    _ method: StaticString,
    _ request: Request,
    isRead: Bool = false,
    at endpoint: String? = nil
  ) async throws(ClientError) -> Response {
    if isRead, let onOutage {
      let report: (ClientError) -> Void = { if !$0.isRateLimitExceeded { onOutage($0) } }
      return try await client.retrying(onFailure: report) {
        () async throws(ClientError) -> Response in
        try await send(method, request, isRead: isRead, at: endpoint)
      }
    }
    guard waitsForRate else { return try await send(method, request, isRead: isRead, at: endpoint) }
    return try await retryingOverRate { () async throws(ClientError) -> Response in
      try await send(method, request, isRead: isRead, at: endpoint)
    }
  }

  private func send<Request: Message, Response: Message>(
    _ method: StaticString,
    _ request: Request,
    isRead: Bool,
    at endpoint: String?
  ) async throws(ClientError) -> Response {
    do throws(ClientError) {
      return try await client.call(
        method,
        request,
        isRead: isRead,
        at: endpoint,
        deadline: timeout,
        responseBytesMax: responseBytesMax
      )
    } catch {
      guard let standbyReads, error.kind == .readAtStandby,
        let repeated = StandbyReads.serializable(request)
      else { throw error }
      let standby = endpoint ?? error.endpoint
      standbyReads.noteRead(at: standby)
      return try await client.call(
        method,
        repeated,
        isRead: true,
        at: standby,
        deadline: timeout,
        responseBytesMax: responseBytesMax
      )
    }
  }

  package func range(
    _ request: Etcdserverpb.RangeRequest,
    at endpoint: String? = nil
  ) async throws(ClientError) -> Etcdserverpb.RangeResponse {
    if let readable { return try await read(request, within: readable) }
    return try await call("KV/Range", request, isRead: true, at: endpoint)
  }

  package func txn(
    _ request: Etcdserverpb.TxnRequest,
    isRead: Bool = false
  ) async throws(ClientError) -> Etcdserverpb.TxnResponse {
    try await call("KV/Txn", request, isRead: isRead)
  }

  /// The permissions of a role, with the bounds of their ranges, which the library's `permissions` hides.
  package func role(_ name: String) async throws(ClientError) -> Etcdserverpb.AuthRoleGetResponse {
    try await call("Auth/RoleGet", Etcdserverpb.AuthRoleGetRequest(role: name), isRead: true)
  }

  /// The responses of `role` for each name, or the errors of those that do not exist or may not be read.
  package func roles(
    _ names: [String]
  ) async throws(ClientError) -> [Result<Etcdserverpb.AuthRoleGetResponse, ClientError>] {
    try await Concurrency.map(names) { name async throws(ClientError) in
      do throws(ClientError) {
        return .success(try await withoutWaitingForRate.role(name))
      } catch {
        guard error.code == .roleNotFound || error.code == .permissionDenied else { throw error }
        return .failure(error)
      }
    }
  }

  /// Passes `write` a new lease with this TTL in seconds, or nil without a TTL. Revokes the lease if the write
  /// certainly failed.
  package func withNewLease<Value>(
    ttl: Int64?,
    _ write: (Int64?) async throws -> Value
  ) async throws -> Value {
    guard let ttl else { return try await write(nil) }
    let lease = try await client.leases.grant(ttl: .seconds(ttl)).id
    do {
      return try await write(lease.rawValue)
    } catch {
      if (error as? ClientError)?.outcome != .unknown { try? await client.leases.revoke(lease) }
      throw error
    }
  }
}

extension Etcdserverpb.RequestOp {
  static func get(_ key: [UInt8]) -> Self { Self(request: .requestRange(.init(key: key))) }
  package static func put(_ request: Etcdserverpb.PutRequest) -> Self {
    Self(request: .requestPut(request))
  }
  package static func delete(_ key: [UInt8]) -> Self {
    Self(request: .requestDeleteRange(.init(key: key)))
  }
}
