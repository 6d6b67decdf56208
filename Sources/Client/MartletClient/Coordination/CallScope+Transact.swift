extension CallScope {
  /// With a `fence`, it commits only while that key is held.
  nonisolated(nonsending) func transact<Value: Sendable>(
    _ isolation: Isolation,
    attemptsMax: Int,
    fence: (key: HeldKey, lease: HeldLease)? = nil,
    _ body: nonisolated(nonsending) (StoreTransaction) async throws -> Value
  ) async throws -> Value {
    guard attemptsMax > 0 else {
      throw ClientError.invalid("attemptsMax must be at least 1, but is \(attemptsMax)")
    }
    let kv = KV(scope: self)
    func send(_ transaction: Transaction) async throws(ClientError) -> TransactionResult {
      guard let fence else { return try await kv.commit(transaction) }
      return try await commit(transaction, holding: fence.key, on: fence.lease)
    }
    var backoff = RetryBackoff(caller.configuration)
    for attempt in 1...attemptsMax {
      let transaction = StoreTransaction(kv)
      do {
        if attempt > 1 { try await Task.sleep(for: backoff.nextPause()) }
        let value = try await body(transaction)
        try transaction.checkLeases()
        // A holder that has written nothing still relies on having been the only one.
        let empty: Commitment? = fence.map { _ in Commitment() }
        guard let commitment = transaction.commitment(isolation) ?? empty else { return value }
        if try await commitment.commit(with: send) { return value }
      } catch let error as ClientError where error.code == .compacted {
        // The revision of its reads was compacted, so other clients have written.
      } catch {
        // A loss cancels the holder's task.
        let isCancellation: Bool =
          error is CancellationError || (error as? ClientError)?.code == .canceled
        guard let lease = fence?.lease, lease.isLost, isCancellation else { throw error }
        throw lease.loss.with((error as? ClientError)?.outcome ?? .notDone)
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
