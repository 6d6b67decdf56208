import Glibc
import MartletBase
import MartletClient
import MartletProto

/// Applies an `UndoPlan`. Each write takes effect only if its key is still as the plan saw it.
///
/// Unlike `StepWriter`, it does not split a transaction whose guards fail. It removes the keys at fault and sends the
/// rest again, so a plan that fits in one transaction always takes effect at one revision. A larger plan deletes
/// first, which frees space under the limit of a prefix.
package struct UndoWriter {
  private typealias Write = UndoPlan.Write

  package enum Event: Sendable {
    /// A planned key was not written.
    case omitted(key: [UInt8], UndoObstacle)
    /// This many of the planned keys have been handled.
    case progress(Int)
    /// The values could not be saved, so an interruption may lose some. Nothing has been written yet.
    case unsaved(InputError)
  }

  private let connection: Connection
  private let plan: UndoPlan
  /// The result so far, including the keys that the plan skips.
  package private(set) var counts = UndoCounts()

  /// Whether the plan has turned out to need several transactions, and so its journal.
  private var isJournaled: Bool = false

  /// The limits of a transaction. They shrink when the server rejects one.
  private var operationsMax = Self.defaultOperationsMax
  private var bytesMax = Self.defaultBytesMax
  /// Consecutive failed transactions for which no cause was found, because it had disappeared again.
  private var unexplainedCount = 0

  /// The default limit of servers.
  private static let defaultOperationsMax = 128
  private static let defaultBytesMax = 1 << 20
  /// A plan of up to this many keys is first tried as one transaction, since the server may allow that.
  private static let atomicKeysMax = 10_000
  private static let valuesInFlightMax: Int = 16

  package init(_ connection: Connection, _ plan: UndoPlan) {
    self.connection = connection.waitingForRate
    self.plan = plan
    counts.skipped = plan.counts.skipped
    if plan.file == nil, plan.counts.changed <= Self.atomicKeysMax {
      operationsMax = Self.atomicKeysMax
      bytesMax = .max
    }
  }

  /// After an error, `counts` has the writes that are known to be applied. A transaction with an unknown outcome is
  /// not repeated: its guards would hold again if another client had deleted the restored keys since.
  package mutating func run(_ report: (Event) async throws -> Void) async throws {
    let isContinued: Bool = plan.journal?.exists == true
    do {
      try await writeAll(report)
    } catch {
      if counts.changed == 0, !isContinued { plan.journal?.remove() }
      throw error
    }
    plan.journal?.remove()
  }

  private mutating func writeAll(_ report: (Event) async throws -> Void) async throws {
    guard plan.file != nil else { return try await write(plan.lastWrites, report) }
    for isDelete in [true, false] {
      var file = plan.file
      while let page = try file?.next() {
        try await write(page.kvs.filter { ($0.action == .delete) == isDelete }, report)
      }
      try await write(plan.lastWrites.filter { ($0.action == .delete) == isDelete }, report)
    }
  }

  private mutating func write(
    _ writes: [Write],
    _ report: (Event) async throws -> Void
  )
    async throws
  {
    var rest = writes[...]
    if writes.count > operationsMax || writes.reduce(0, { $0 + $1.transactionBytes }) > bytesMax {
      rest = (writes.filter { $0.action == .delete } + writes.filter { $0.action != .delete })[...]
    }
    while !rest.isEmpty {
      var bytes = 0
      let fitting = rest.prefix(operationsMax).prefix { write in
        bytes += write.transactionBytes
        return bytes <= bytesMax
      }
      let batch = Array(rest.prefix(max(1, fitting.count)))
      rest = rest.dropFirst(batch.count)
      if !isJournaled, plan.file != nil || !rest.isEmpty {
        isJournaled = true
        do throws(InputError) {
          try plan.journal?.save(plan)
        } catch {
          try await report(.unsaved(error))
        }
      }
      let remaining = try await commit(batch, report)
      try await report(
        .progress(counts.changed + counts.failed + counts.skipped - plan.counts.skipped)
      )
      try await write(remaining, report)
    }
  }

  /// Sends one transaction, and returns the writes that must be sent again.
  private mutating func commit(
    _ batch: [Write],
    _ report: (Event) async throws -> Void
  ) async throws -> [Write] {
    let request = Etcdserverpb.TxnRequest(
      compare: batch.map { .isUnchanged($0.key, $0.modRevision) },
      success: batch.map(\.operation)
    )
    do throws(ClientError) {
      let response = try await connection.txn(request)
      if response.succeeded {
        for write in batch { counts[write.action] += 1 }
        unexplainedCount = 0
        return []
      }
    } catch {
      if batch.count > 1, shrinkLimits(after: error, batch) { return batch }
      return try await remove(explain(error, batch), from: batch, report)
    }
    return try await remove(conflicts(in: batch), from: batch, report)
  }

  /// Returns false if the error is not about the size of the transaction.
  private mutating func shrinkLimits(after error: ClientError, _ batch: [Write]) -> Bool {
    if error.code == .tooManyOperations {
      let isAboveDefault = batch.count > Self.defaultOperationsMax
      operationsMax = isAboveDefault ? Self.defaultOperationsMax : batch.count / 2
    } else if error.isTooLarge {
      bytesMax = min(Self.defaultBytesMax, batch.reduce(0) { $0 + $1.transactionBytes } / 2)
    } else {
      return false
    }
    return true
  }

  // MARK: Failed transactions

  /// Why a write is removed from its transaction.
  private enum Cause {
    case obstacle(UndoObstacle)
    /// Another client has made the same change.
    case alreadyDone
  }

  private mutating func remove(
    _ causes: [Cause?],
    from batch: [Write],
    _ report: (Event) async throws -> Void
  ) async throws -> [Write] {
    var remaining: [Write] = []
    for (index, write) in batch.enumerated() {
      switch index < causes.count ? causes[index] : nil {
      case nil: remaining.append(write)
      case .alreadyDone: counts[write.action] += 1
      case .obstacle(let obstacle):
        if obstacle.isFailure { counts.failed += 1 } else { counts.skipped += 1 }
        try await report(.omitted(key: write.key, obstacle))
      }
    }
    unexplainedCount = remaining.count == batch.count ? unexplainedCount + 1 : 0
    guard unexplainedCount < StepWriter.attemptsMax else {
      throw StepWriter.Contention(key: batch[0].key)
    }
    return remaining
  }

  private func conflicts(in batch: [Write]) async throws -> [Cause?] {
    let present = try await connection.values(of: batch.map(\.key), isKeysOnly: true)
    let changed: [Int] = batch.indices.filter {
      present[$0]?.modRevision ?? 0 != batch[$0].modRevision
    }
    let compared: [Int] = changed.filter { present[$0] != nil && batch[$0].action != .delete }
    // One read for each key, because the current values together may be much larger than the planned ones.
    let areEqual: [Bool] = try await Concurrency.map(compared, atOnce: Self.valuesInFlightMax) {
      [connection = connection.withoutWaitingForRate] index in
      let whole = try await connection.range(.init(key: batch[index].key)).kvs.first
      return whole?.value == batch[index].value && whole?.lease == batch[index].lease
    }
    var causes = [Cause?](repeating: nil, count: batch.count)
    for index in changed {
      let isDeleted: Bool = present[index] == nil && batch[index].action == .delete
      causes[index] = isDeleted ? .alreadyDone : .obstacle(.conflict)
    }
    for (index, isEqual) in zip(compared, areEqual) where isEqual { causes[index] = .alreadyDone }
    return causes
  }

  /// Finds the writes that caused an error. Throws the error if it concerns the undo as a whole.
  private func explain(_ error: ClientError, _ batch: [Write]) async throws -> [Cause?] {
    if error.isTooLarge { return [.obstacle(.tooLarge)] }
    if error.code == .leaseNotFound {
      let ended = try await connection.endedLeases(among: Set(batch.map(\.lease)))
      return batch.map { ended.contains($0.lease) ? .obstacle(.leaseEnded) : nil }
    }
    guard error.code == .permissionDenied else { throw error }
    // Attaching a key to a lease requires permission to write all keys of that lease.
    var seen: Set<Int64> = [0]
    let firsts: [Write] = batch.filter { seen.insert($0.lease).inserted }
    let areAllowed: [Bool] = try await mayPut(firsts.map { .init(key: $0.key, lease: $0.lease) })
    let denied: [Write] = zip(firsts, areAllowed).filter { !$1 }.map(\.0)
    guard try await !mayPut(denied.map { .init(key: $0.key) }).contains(false) else { throw error }
    let forbidden: Set<Int64> = Set(denied.map(\.lease))
    guard !forbidden.isEmpty else { throw error }
    return batch.map { forbidden.contains($0.lease) ? .obstacle(.leaseForbidden) : nil }
  }

  /// Tests each permission with a transaction whose guard never holds.
  private func mayPut(_ puts: [Etcdserverpb.PutRequest]) async throws(ClientError) -> [Bool] {
    try await Concurrency.map(puts) {
      [connection = connection.withoutWaitingForRate] put async throws(ClientError) in
      do throws(ClientError) {
        _ = try await connection.txn(
          .init(compare: [.isUnchanged(put.key, -1)], success: [.put(put)]),
          isRead: true
        )
        return true
      } catch {
        guard error.code == .permissionDenied else { throw error }
        return false
      }
    }
  }
}
