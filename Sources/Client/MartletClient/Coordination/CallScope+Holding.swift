import Synchronization

extension CallScope {
  /// How long a key is held before it is watched. Short critical sections then need no watch.
  private static let watchDelay: Duration = .milliseconds(20)
  /// The pause between reads of a key that cannot be watched, for example because of the user's limit.
  private static let pollInterval: Duration = .milliseconds(200)

  /// Runs `body`, and cancels it when the key is deleted or may no longer be read. Throws `leaseLost` after a loss,
  /// even if `body` has returned.
  nonisolated(nonsending) func holding<Value: Sendable>(
    _ held: HeldKey,
    on lease: HeldLease,
    _ body: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    // The program may have been paused since the response that granted the key.
    guard !lease.isLost else { throw lease.loss }
    let start: ContinuousClock.Instant = .now
    caller.holders.withLock { _ = $0.insert(held.fencingToken) }
    defer { giveUp(held) }
    let value: Value = try await supervising(body) {
      do {
        try await Task.sleep(for: Self.watchDelay)
        try await waitForLoss(of: held)
        lease.lose(held.deletionMessage)
      } catch {
        if !Task.isCancelled { lease.lose("the key \(held.key.text) cannot be read: \(error)") }
      }
    }
    guard caller.holders.withLock({ $0.contains(held.fencingToken) }) else { return value }
    guard !lease.isLost else { throw lease.loss }
    // The watch may be behind, or may have had no thread.
    let kv: KV = KV(scope: self).withDeadline(HeldLease.releaseTimeout)
    if .now >= start + Self.watchDelay, (try? await kv.commit(held.check))?.succeeded == false {
      lease.lose(held.deletionMessage)
      throw lease.loss
    }
    lease.guardResult()
    return value
  }

  /// The program releases a key itself, which is no loss.
  func giveUp(_ held: HeldKey) {
    caller.holders.withLock { _ = $0.remove(held.fencingToken) }
  }

  private func waitForLoss(of held: HeldKey) async throws(ClientError) {
    while true {
      let result = try await retrying { () async throws(ClientError) in
        try await KV(scope: self).commit(held.check)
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
    let session = WatchSession(self, .key(key), options, resumes: false, stream: .brief)
    do throws(ClientError) {
      _ = try await session.start()
      // The member may have stopped applying its log, or a restore may have preceded the watch.
      _ = try await withTimeLimit(WatchHeartbeat.silenceMax) { () async throws(ClientError) in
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
    let fenced = FencedTransaction(transaction, held)
    let outer: TransactionResult
    do {
      outer = try await KV(scope: self).commit(fenced.request)
    } catch {
      // The loss has cancelled the closure's task.
      throw error.code == .canceled && lease.isLost ? lease.loss.with(error.outcome) : error
    }
    guard let result = try fenced.result(outer) else {
      lease.lose(held.deletionMessage)
      throw lease.loss.with(.refused)
    }
    return result
  }
}

extension HeldKey {
  /// Succeeds if the key is held. etcd treats a transaction as serializable unless it has a linearizable read.
  fileprivate var check: Transaction { guarded(Transaction().then(.count(.key(key)))) }

  fileprivate var deletionMessage: String {
    "the key \(key.text) was deleted, its lease has ended, or the cluster was restored"
  }
}
