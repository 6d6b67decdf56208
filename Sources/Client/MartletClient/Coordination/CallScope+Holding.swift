extension CallScope {
  /// How long a key is held before it is watched. Short critical sections then need no watch.
  private static let watchDelay: Duration = .milliseconds(20)
  /// The pause between reads of a key that cannot be watched, for example because of the user's limit.
  private static let pollInterval: Duration = .milliseconds(200)
  /// The time after which a watched key is read again. This covers a member that responds but has stopped applying its
  /// log, and a restore between the read and the start of the watch.
  private static let recheckInterval: Duration = .seconds(5)

  /// Runs `body`, and cancels it when the key is deleted or may no longer be read.
  nonisolated(nonsending) func holding<Value: Sendable>(
    _ held: HeldKey,
    on lease: HeldLease,
    _ body: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    // The program may have been paused since the response that granted the key.
    guard !lease.isLost else { throw lease.loss }
    return try await supervising(body) {
      do {
        try await Task.sleep(for: Self.watchDelay)
        try await waitForLoss(of: held)
        lease.lose(held.deletionMessage)
      } catch {
        if !Task.isCancelled { lease.lose("the key \(held.key.text) cannot be read: \(error)") }
      }
    }
  }

  private func waitForLoss(of held: HeldKey) async throws(ClientError) {
    // etcd treats a transaction as serializable unless it has a linearizable read.
    let check = held.guarded(Transaction().then(.count(.key(held.key))))
    while true {
      let result = try await retrying { () async throws(ClientError) in
        try await KV(scope: self).commit(check)
      }
      guard result.succeeded else { return }
      try await waitForPossibleDeletion(of: held.key, after: result.revision)
    }
  }

  /// Returns when the key does not exist.
  func waitForDeletion(of key: [UInt8]) async throws(ClientError) {
    while true {
      let result = try await retrying { () async throws(ClientError) in
        try await KV(scope: self).range(.key(key), RangeOptions(keysOnly: true))
      }
      guard !result.keyValues.isEmpty else { return }
      try await waitForPossibleDeletion(of: key, after: result.header.revision)
    }
  }

  /// Returns when the key was deleted, or the watch was interrupted. The caller then reads the key, which is right even
  /// after a compaction or a restore. Throws `canceled` and `closed`.
  func waitForPossibleDeletion(of key: [UInt8], after revision: Int64) async throws(ClientError) {
    let options = WatchOptions(startRevision: revision + 1, only: .delete)
    let session = WatchSession(self, .key(key), options, resumes: false)
    do throws(ClientError) {
      _ = try await session.start()
      _ = try await withTimeLimit(Self.recheckInterval) { () async throws(ClientError) in
        try await session.next()
      }
    } catch {
      try await pause(for: Self.pollInterval)
    }
  }

  /// Commits a transaction only if the key is still held. Throws `leaseLost` otherwise.
  func commit(
    _ transaction: Transaction,
    holding held: HeldKey,
    on lease: HeldLease
  ) async throws(ClientError) -> TransactionResult {
    let fenced = held.guarded(Transaction().then(.transaction(transaction)))
    let outer: TransactionResult
    do {
      outer = try await KV(scope: self).commit(fenced)
    } catch {
      // The loss has cancelled the closure's task.
      throw error.code == .canceled && lease.isLost ? lease.loss.with(error.outcome) : error
    }
    guard outer.succeeded else {
      lease.lose(held.deletionMessage)
      throw lease.loss.with(.refused)
    }
    guard case .transaction(var result) = outer.results.first else {
      throw .malformed("the response lacks the transaction's result")
    }
    result.header = outer.header
    return result
  }
}

extension HeldKey {
  fileprivate var deletionMessage: String {
    "the key \(key.text) was deleted, its lease has ended, or the cluster was restored"
  }
}
