import MartletProto
import MartletRPC

/// Elections: of all candidates that campaign under a name, one at a time is the leader. Calls throw the common errors of
/// ``ClientError``.
public struct Elections: Sendable {
  var scope: CallScope

  /// A won election.
  public struct Leadership: Hashable, Sendable {
    public let name: [UInt8]
    /// The key that shows the leader's value, and the fencing token.
    public let key: HeldKey
    public let lease: LeaseID

    /// See `HeldKey.guarded`.
    public func guarded(_ transaction: Transaction) -> Transaction {
      key.guarded(transaction)
    }

    func wire(_ scope: CallScope) -> V3electionpb.LeaderKey {
      V3electionpb.LeaderKey(
        name: scope.key(name),
        key: scope.key(key.key),
        rev: key.fencingToken,
        lease: lease.rawValue
      )
    }
  }

  /// Waits until this candidate leads, and publishes `value` to observers. It leads until it
  /// resigns or the lease expires. There is no time limit: cancel the task to give up. Returns the leadership for `proclaim`
  /// and `resign`, and throws `leaseNotFound`. Safe to repeat with the same lease.
  public func campaign(
    _ name: some BytesConvertible,
    value: some BytesConvertible,
    lease: LeaseID
  ) async throws(ClientError) -> Leadership {
    let lease = try await leaseOfContender(lease, scope)
    let key = try await Contender(scope, name: name.bytes, value: value.bytes, lease: lease)
      .winOrLeave()
    return Leadership(name: name.bytes, key: key, lease: lease)
  }

  /// Publishes a new value; idempotent. After a loss of leadership, throws an error with ``ClientError/isNotElectionLeader``.
  public func proclaim(
    _ value: some BytesConvertible,
    as leadership: Leadership
  ) async throws(ClientError) {
    let request = V3electionpb.ProclaimRequest(
      leader: leadership.wire(scope),
      value: value.bytes
    )
    _ = try await scope.call("Election/Proclaim", .write) { attempt async throws(RPCError) in
      try await ElectionClient(attempt.client).proclaim(request, options: attempt.options)
    }
  }

  /// Lets the next candidate lead. Safe to repeat: it does nothing if this leadership has ended.
  public func resign(_ leadership: Leadership) async throws(ClientError) {
    scope.giveUp(leadership.key)
    let request = V3electionpb.ResignRequest(leader: leadership.wire(scope))
    _ = try await scope.call("Election/Resign", .repeatable) { attempt async throws(RPCError) in
      try await ElectionClient(attempt.client).resign(request, options: attempt.options)
    }
  }

  /// The leader's key and value. If there is none, throws an error with ``ClientError/isElectionWithoutLeader``.
  public func leader(of name: some BytesConvertible) async throws(ClientError) -> KeyValue {
    let request = V3electionpb.LeaderRequest(name: scope.key(name))
    let response = try await scope.call("Election/Leader", .read) {
      attempt async throws(RPCError) in
      try await ElectionClient(attempt.client).leader(request, options: attempt.options)
    }
    guard let keyValue = response.kv else { throw .malformed("the response contains no leader") }
    return KeyValue(keyValue, scope)
  }
}

/// A won election, while the closure of `Client.withLeadership` runs.
public struct HeldLeadership: Sendable {
  public let leadership: Elections.Leadership
  public let lease: HeldLease
  private let elections: Elections

  init(leadership: Elections.Leadership, lease: HeldLease, elections: Elections) {
    self.leadership = leadership
    self.lease = lease
    self.elections = elections
  }

  /// See `HeldKey.fencingToken`.
  public var fencingToken: Int64 { leadership.key.fencingToken }
  /// See `HeldLease.isLost`.
  public var isLost: Bool { lease.isLost }

  /// Commits a transaction only if the leadership is still held, and throws `leaseLost` otherwise. The result's `succeeded`
  /// is about the transaction's own conditions. See `KV.commit` for other errors, and for when it is safe to repeat.
  @discardableResult
  public func commit(_ transaction: Transaction) async throws(ClientError) -> TransactionResult {
    try await elections.scope.commit(transaction, holding: leadership.key, on: lease)
  }

  /// As ``KeyValueStore/transact(isolation:attemptsMax:_:)``, but commits only if the leadership is still held, and throws
  /// `leaseLost` otherwise. That also applies if `body` writes nothing.
  @discardableResult
  public nonisolated(nonsending) func transact<Value: Sendable>(
    isolation: Isolation = .serializable,
    attemptsMax: Int = 100,
    _ body: nonisolated(nonsending) (StoreTransaction) async throws -> Value
  ) async throws -> Value {
    try await elections.scope.transact(
      isolation,
      attemptsMax: attemptsMax,
      fence: (leadership.key, lease),
      body
    )
  }

  /// Publishes a new value to observers; see ``Elections/proclaim(_:as:)``.
  public func proclaim(_ value: some BytesConvertible) async throws(ClientError) {
    try await elections.proclaim(value, as: leadership)
  }
}

extension CallScope {
  nonisolated(nonsending) func withLeadership<Value: Sendable>(
    _ name: [UInt8],
    value: [UInt8],
    ttl: Duration,
    _ body: nonisolated(nonsending) (HeldLeadership) async throws -> Value
  ) async throws -> Value {
    let elections = Elections(scope: self)
    return try await withLease(ttl: ttl) { lease in
      let key = try await Contender(self, name: name, value: value, lease: lease.id).win()
      let leadership = Elections.Leadership(name: name, key: key, lease: lease.id)
      return try await holding(key, on: lease) {
        try await body(HeldLeadership(leadership: leadership, lease: lease, elections: elections))
      }
    }
  }
}

extension Client {
  /// The low-level API for elections.
  public var elections: Elections { Elections(scope: scope) }
}

extension KeyValueStore {
  /// Waits until this candidate leads, runs `body` while it does, and resigns. The leadership is
  /// a key on a lease; when either is lost, `body` is cancelled, and this throws `leaseLost` even if it returns.
  ///
  /// `name`: Every candidate has a key below `name/`: keep other keys out of there. `value`: The
  /// value that observers see. `ttl`: How long others wait when this program dies.
  ///
  /// Returns the result of `body`, and throws its errors and those of `Leases.grant` and `Elections.campaign`. Safe to repeat
  /// if `body` is.
  @discardableResult
  public nonisolated(nonsending) func withLeadership<Value: Sendable>(
    of name: some BytesConvertible,
    value: some BytesConvertible,
    ttl: Duration = .seconds(30),
    _ body: nonisolated(nonsending) (HeldLeadership) async throws -> Value
  ) async throws -> Value {
    try await kv.scope.withLeadership(name.bytes, value: value.bytes, ttl: ttl, body)
  }
}
