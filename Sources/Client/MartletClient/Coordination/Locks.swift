/// Distributed locks with one holder at a time, granted in the order of the requests.
/// `Client.withLock` is the safe way to hold one.
public struct Locks: Sendable {
  var scope: CallScope

  /// Waits for the lock `name` and holds it for as long as `lease` lives. Asking again with the
  /// same lease gives the same lock. There is no time limit, and it also waits for the user's rate
  /// limit: cancel the task to give up. Returns the key with its fencing token. Waits out an outage, and throws refusals such
  /// as `leaseNotFound`.
  public func lock(
    _ name: some BytesConvertible,
    lease: LeaseID
  ) async throws(ClientError) -> HeldKey {
    try await Contender(scope, name: name.bytes, lease: leaseOfContender(lease, scope)).winOrLeave()
  }

  /// Releases the lock if it is still held, so it is safe to repeat. Throws the common errors of ``ClientError``.
  public func unlock(_ lock: HeldKey) async throws(ClientError) {
    scope.giveUp(lock)
    try await KV(scope: scope).commit(Transaction().if(lock.isHeld).then(.delete(lock.key)))
  }
}

/// The given lease. For the ID 0, a new one of a minute, as etcd's Lock and Campaign grant it.
func leaseOfContender(_ lease: LeaseID, _ scope: CallScope) async throws(ClientError) -> LeaseID {
  lease.rawValue == 0 ? try await Leases(scope: scope).grant(ttl: .seconds(60)).id : lease
}

/// The key that stands for a lock that is held, or an election that is won.
public struct HeldKey: Hashable, Sendable {
  public let key: [UInt8]
  /// The revision at which the key was created. Later holders have larger ones: a resource that
  /// remembers the largest it has seen can reject a former holder.
  public let fencingToken: Int64

  /// The condition that the key is still held, for a transaction in the same view of the store.
  public var isHeld: Condition {
    .createRevision(of: .key(key), .equal, fencingToken)
  }

  /// `transaction` with the condition that the key is still held: a holder that was paused until
  /// its lease expired changes nothing. The `else` branch runs in that case.
  public func guarded(_ transaction: Transaction) -> Transaction {
    transaction.if(isHeld, isFirst)
  }

  /// The condition that its queue has no older key. A restore can bring back that of a predecessor which still runs.
  private var isFirst: Condition { .createRevision(of: queue, .greater, fencingToken - 1) }

  var queue: KeyRange {
    .contenders(of: Array(key.prefix(key.lastIndex(of: UInt8(ascii: "/")) ?? 0)))
  }
}

/// A lock, while the closure of `Client.withLock` runs.
public struct HeldLock: Sendable {
  public let key: HeldKey
  public let lease: HeldLease
  let scope: CallScope

  /// See `HeldKey.fencingToken`.
  public var fencingToken: Int64 { key.fencingToken }
  /// See `HeldLease.isLost`. The lock may be lost right after this returns false; use `commit` for
  /// writes.
  public var isLost: Bool { lease.isLost }

  /// Commits a transaction only if the lock is still held, and throws `leaseLost` otherwise. The result's `succeeded`
  /// is about the transaction's own conditions. See `KV.commit` for other errors, and for when it is safe to repeat.
  @discardableResult
  public func commit(_ transaction: Transaction) async throws(ClientError) -> TransactionResult {
    try await scope.commit(transaction, holding: key, on: lease)
  }

  /// As ``KeyValueStore/transact(isolation:attemptsMax:_:)``, but commits only if the lock is still held, and throws
  /// `leaseLost` otherwise. That also applies if `body` writes nothing.
  @discardableResult
  public nonisolated(nonsending) func transact<Value: Sendable>(
    isolation: Isolation = .serializable,
    attemptsMax: Int = 100,
    _ body: nonisolated(nonsending) (StoreTransaction) async throws -> Value
  ) async throws -> Value {
    try await scope.transact(isolation, attemptsMax: attemptsMax, fence: (key, lease), body)
  }
}

extension Client {
  /// The low-level API for locks.
  public var locks: Locks { Locks(scope: scope) }
}

extension KeyValueStore {
  /// Waits for the lock `name`, runs `body` while it is held, and releases it.
  ///
  ///     try await client.withLock("jobs/nightly") { lock in
  ///       try await lock.commit(Transaction().then(.put("x", "1")))
  ///     }
  ///
  /// The lock is a key on a lease: when either is lost, the task of `body` is cancelled, and others may hold the
  /// lock. This then throws `leaseLost`, even if `body` returns. Only writes through `HeldLock.commit` and `transact` are safe
  /// in that case.
  ///
  /// `name`: Each waiter has a key below `name/`: keep other keys out of there.
  /// `ttl`: How long the lock stays taken when this program dies.
  ///
  /// Returns the result of `body`, and throws its errors and those of `Leases.grant` and `Locks.lock`. Safe to repeat if
  /// `body` is.
  @discardableResult
  public nonisolated(nonsending) func withLock<Value: Sendable>(
    _ name: some BytesConvertible,
    ttl: Duration = .seconds(30),
    _ body: nonisolated(nonsending) (HeldLock) async throws -> Value
  ) async throws -> Value {
    let scope = kv.scope
    let name = name.bytes
    return try await scope.withLease(ttl: ttl) { lease in
      let key = try await Contender(scope, name: name, lease: lease.id).win()
      return try await scope.holding(key, on: lease) {
        try await body(HeldLock(key: key, lease: lease, scope: scope))
      }
    }
  }

  /// As `withLock`, but returns nil without running `body` if the lock is still taken after `timeout`. By default it does
  /// not wait. Entering and leaving the queue are calls with their own deadlines.
  @discardableResult
  public nonisolated(nonsending) func withLockIfAvailable<Value: Sendable>(
    _ name: some BytesConvertible,
    within timeout: Duration = .zero,
    ttl: Duration = .seconds(30),
    _ body: nonisolated(nonsending) (HeldLock) async throws -> Value
  ) async throws -> Value? {
    let scope = kv.scope
    let name = name.bytes
    return try await scope.withLease(ttl: ttl) { lease -> Value? in
      let contender = Contender(scope, name: name, lease: lease.id)
      guard let key = try await contender.win(within: timeout) else { return nil }
      return try await scope.holding(key, on: lease) {
        try await body(HeldLock(key: key, lease: lease, scope: scope))
      }
    }
  }
}
