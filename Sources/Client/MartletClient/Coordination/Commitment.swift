/// The writes of a `StoreTransaction`, and the conditions under which they are applied.
struct Commitment {
  var conditions: [Condition] = []
  /// The keys of the prefixes that were read. A condition on a range does not notice that a key has left it, so each needs one
  /// of its own.
  var requiredKeys: [[UInt8]] = []
  var writes: [Operation] = []

  /// The default of `--max-txn-ops`, less the conditions of a lock.
  private static let conditionsMax: Int = 126
  /// The shape of the nested transactions. Each level counts against `--max-txn-ops` with its width.
  private static let keysPerLeaf: Int = 16
  private static let branchesMax: Int = 4

  /// Returns false after a conflict.
  func commit(
    with send: (Transaction) async throws(ClientError) -> TransactionResult
  ) async throws(ClientError) -> Bool {
    guard !requiredKeys.isEmpty, conditions.count + requiredKeys.count > Self.conditionsMax else {
      let all: [Condition] = conditions + requiredKeys.map { .exists($0) }
      return try await send(Transaction().if(all).then(writes)).succeeded
    }
    do {
      let check: Operation = Self.requiring(requiredKeys[...])
      return try await send(Transaction().if(conditions).then([check] + writes)).succeeded
    } catch {
      guard error.code == .futureRevision else { throw error }
      return false
    }
  }

  /// An operation that makes its whole transaction fail with `futureRevision` if one of the keys is missing.
  ///
  /// The conditions of nested transactions are evaluated before any write, and siblings do not add up against the server's
  /// limit. A failed condition alone would not stop the outer writes, but an invalid read in its `else` branch does.
  private static func requiring(_ keys: ArraySlice<[UInt8]>) -> Operation {
    guard keys.count > keysPerLeaf else {
      let abort: Operation = .range(.key(keys[keys.startIndex]), RangeOptions(revision: .max))
      return .transaction(Transaction().if(keys.map { .exists($0) }).else(abort))
    }
    let share: Int = max(keysPerLeaf, (keys.count + branchesMax - 1) / branchesMax)
    let branches: [Operation] = stride(from: 0, to: keys.count, by: share).map {
      requiring(keys.dropFirst($0).prefix(share))
    }
    return .transaction(Transaction().then(branches))
  }
}
