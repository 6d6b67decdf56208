import Synchronization

/// The isolation level of `Client.transact`.
public enum Isolation: Sendable, Hashable {
  /// As if they had happened one after the other: a transaction is run again when anything that it
  /// read has changed.
  case serializable
  /// Each reads one state of the store, and of two that write the same key one is run again. What
  /// was only read may have changed: two may each write what the other has read.
  case snapshot
}

/// The store as a closure of `Client.transact` sees it: every read from one revision, with its own
/// writes on top, which are buffered until the end. Reads hold no lock. They throw the errors of `KV.get`.
public final class StoreTransaction: Sendable {
  private let kv: KV
  private let state = Mutex(State())

  private struct State {
    /// The revision of all reads; 0 before the first.
    var revision: Int64 = 0
    /// The revision of the last change of what was read; 0 for keys that are missing.
    var reads: [[UInt8]: (modRevision: Int64, value: [UInt8]?)] = [:]
    /// nil deletes.
    var writes: [[UInt8]: [UInt8]?] = [:]
    /// The keys of `writes` that change their lease, with the new one.
    var leases: [[UInt8]: LeaseID?] = [:]
    /// The keys that had a lease when they were read.
    var leased: Set<[UInt8]> = []
    /// The keys that the transaction has deleted. A later put may drop their lease and their fields.
    var deleted: Set<[UInt8]> = []
  }

  init(_ kv: KV) {
    self.kv = kv
  }

  /// The value of a key; nil when there is none.
  public func get(_ key: some BytesConvertible) async throws(ClientError) -> [UInt8]? {
    let key = key.bytes
    let (known, revision) = state.withLock { state -> ([UInt8]??, Int64) in
      if let write = state.writes[key] { return (.some(write), state.revision) }
      return (state.reads[key].map { $0.value }, state.revision)
    }
    if let known { return known }
    let result = try await kv.range(.key(key), RangeOptions(revision: revision))
    let keyValue = result.keyValues.first
    let isStale = state.withLock { state -> Bool in
      if state.revision == 0 { state.revision = result.header.revision }
      // A concurrent first read has already fixed another revision.
      if revision == 0, state.revision != result.header.revision { return true }
      state.reads[key] = (keyValue?.modRevision ?? 0, keyValue?.value)
      if keyValue?.leaseID != nil { state.leased.insert(key) }
      return false
    }
    return isStale ? try await get(key) : keyValue?.value
  }

  /// The value of a key as text; nil when there is none.
  public func text(_ key: some BytesConvertible) async throws(ClientError) -> String? {
    try await get(key)?.text
  }

  /// Sets a key when the transaction commits, and attaches it to `lease`, or to no lease if that is
  /// nil. The transaction fails with `invalidArgument` if that would detach a key that it has read from its lease; use
  /// `update`, or delete the key first.
  public func put(
    _ key: some BytesConvertible,
    _ value: some BytesConvertible,
    lease: LeaseID? = nil
  ) {
    state.withLock {
      $0.writes[key.bytes] = .some(value.bytes)
      $0.leases[key.bytes] = .some(lease)
    }
  }

  /// Sets the value of a key that exists, and keeps its lease. Without such a key the transaction
  /// fails with `keyNotFound`.
  public func update(_ key: some BytesConvertible, _ value: some BytesConvertible) {
    state.withLock { $0.writes[key.bytes] = .some(value.bytes) }
  }

  /// Deletes a key when the transaction commits.
  public func delete(_ key: some BytesConvertible) {
    state.withLock {
      $0.writes[key.bytes] = .some(nil)
      $0.deleted.insert(key.bytes)
    }
  }

  /// The value that was read from the store, unless the transaction has deleted the key since.
  func original(of key: [UInt8]) -> [UInt8]? {
    state.withLock { $0.deleted.contains(key) ? nil : $0.reads[key]?.value }
  }

  /// Throws if changing a key that expires would make it permanent.
  func checkLeases() throws(ClientError) {
    let detached: [UInt8]? = state.withLock { state in
      state.leased.subtracting(state.deleted).first { state.leases[$0] == .some(nil) }
    }
    guard let detached else { return }
    throw .invalid(
      "the put would detach \(detached.text) from its lease; use `update` to keep the lease, or `delete` the key first"
    )
  }

  /// The transaction that commits the writes if nothing conflicts with them; nil when nothing was
  /// written.
  func commitment(_ isolation: Isolation) -> Transaction? {
    state.withLock { state in
      guard !state.writes.isEmpty else { return nil }
      var conditions: [Condition] = []
      switch isolation {
      case .serializable:
        for (key, read) in state.reads {
          conditions.append(.modRevision(of: .key(key), .equal, read.modRevision))
        }
      case .snapshot:
        guard state.revision > 0 else { break }
        for key in state.writes.keys {
          // A key that is missing has revision 0. One that was read and is missing now was deleted
          // since, which is a change too.
          if let read = state.reads[key] {
            conditions.append(.modRevision(of: .key(key), .equal, read.modRevision))
          } else {
            conditions.append(.modRevision(of: .key(key), .less, state.revision + 1))
          }
        }
      }
      let operations = state.writes.map { key, value -> Operation in
        guard let value else { return Operation.delete(key) }
        guard let lease = state.leases[key] else { return .update(key, value) }
        return .put(key, value, lease: lease)
      }
      return Transaction().if(conditions).then(operations)
    }
  }
}

extension CallScope {
  nonisolated(nonsending) func transact<Value: Sendable>(
    _ isolation: Isolation,
    attemptsMax: Int,
    _ body: nonisolated(nonsending) (StoreTransaction) async throws -> Value
  ) async throws -> Value {
    guard attemptsMax > 0 else {
      throw ClientError.invalid("attemptsMax must be at least 1, but is \(attemptsMax)")
    }
    let kv = KV(scope: self)
    var backoff = RetryBackoff(caller.configuration)
    for attempt in 1...attemptsMax {
      if attempt > 1 { try await Task.sleep(for: backoff.nextPause()) }
      let transaction = StoreTransaction(kv)
      do {
        let value = try await body(transaction)
        try transaction.checkLeases()
        guard let commitment = transaction.commitment(isolation) else { return value }
        if try await kv.commit(commitment).succeeded { return value }
      } catch let error as ClientError where error.code == .compacted {
        // The revision of its reads was compacted, so other clients have written.
      }
    }
    throw ClientError(
      .conflict,
      "the transaction conflicted with other writes \(attemptsMax) times",
      outcome: .notDone
    )
  }
}

extension KeyValueStore {
  /// Runs `body` on one state of the store, and applies its writes atomically if no other write
  /// conflicts; otherwise runs it again on a newer state. `body` must have no other effects.
  ///
  ///     try await client.transact { store in
  ///       let balance = Int(try await store.text("balance") ?? "0") ?? 0
  ///       store.put("balance", "\(balance + 10)")
  ///     }
  ///
  /// Throws what `body` throws, `ClientError` of the calls (an `unknown` outcome of the last step is
  /// not repeated), `conflict` after `attemptsMax` attempts, and `invalidArgument` when that allows none. Returns the result
  /// of the last run of `body`. Repeating it after an unknown outcome can apply the change twice.
  @discardableResult
  public nonisolated(nonsending) func transact<Value: Sendable>(
    isolation: Isolation = .serializable,
    attemptsMax: Int = 100,
    _ body: nonisolated(nonsending) (StoreTransaction) async throws -> Value
  ) async throws -> Value {
    try await kv.scope.transact(isolation, attemptsMax: attemptsMax, body)
  }
}
