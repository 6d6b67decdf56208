import MartletBase
import MartletProto

/// The move of a node to another lease, because the lease of an ancestor has changed. Clients see no change of the node.
struct LeaseMove: Sendable {
  let node: StoredNode
  let record: NodeRecord
  let lease: Int64

  /// The most moves in one transaction, and the most bytes of their keys and values.
  static let batchCountMax: Int = 64
  static let batchBytesMax: Int = 256 << 10

  init(_ node: StoredNode, to target: ExistingParent, ownsLease: Bool) {
    self.node = node
    lease = target.lease
    var record = node.record
    record.createdIndex = node.createdIndex
    record.modifiedIndex = node.modifiedIndex
    record.action = .none
    record.ownsLease = ownsLease
    record.leaseEnd = target.leaseEnd
    self.record = record
  }

  /// The lease that the node had to itself before the move.
  var releasedLease: Int64? { node.record.ownsLease && !record.ownsLease ? node.lease : nil }

  /// Adds the move to a transaction that succeeds only if the node is unchanged.
  func join(_ transaction: inout Etcdserverpb.TxnRequest, in layout: KeyLayout) {
    let key = node.isDirectory ? layout.directory(node.path) : layout.file(node.path)
    transaction.compare.append(.isUnchanged(key, since: node.revision))
    transaction.success.append(.put(key, record, lease: lease))
  }
}

extension StoreCalls {
  /// The transactions of one directory's moves that are in flight.
  private static let batchesInFlightMax: Int = 16

  /// The other half of a transaction's operations is left for the directory, or for nesting.
  var movesPerTransaction: Int { max(1, min(LeaseMove.batchCountMax, operationsMax / 2)) }

  /// The moves that the nodes in a directory need if it is on the lease of `existingParent`. Grants the leases of those that
  /// now expire before the directory. Stops after `countMax` moves, and after nodes whose keys and values have `bytesMax` bytes.
  func moves(
    in directory: NodePath,
    below existingParent: ExistingParent,
    countMax: Int = .max,
    bytesMax: Int = .max
  ) async throws(KeysError) -> [LeaseMove] {
    // A directory may hold more than an event loop should look through.
    try await withTaskExecutorPreference(globalConcurrentExecutor) {
      () async throws(KeysError) in
      let span = layout.subtree(of: directory)
      let (pairs, share) = try await pairs(.init(key: span.key, rangeEnd: span.end))
      defer { withExtendedLifetime(share) {} }
      let plan = LeaseMovePlan(
        pairs.compactMap { StoredNode($0, in: layout) },
        in: directory,
        below: existingParent,
        countMax: countMax,
        bytesMax: bytesMax
      )
      let granted: [Int64] = try await Concurrency.map(plan.grants) {
        [self] expiration async throws(KeysError) in
        try await grantLease(until: expiration)
      }
      return plan.moves(granted: granted)
    }
  }

  /// Moves the nodes that did not fit into the directory's own transaction, and those that others have written meanwhile.
  ///
  /// A concurrent request may give the directory yet another lease. The nodes then move to that one, so that on return none
  /// is left on an earlier lease, which the caller revokes. Returns the leases that the moved nodes had to themselves.
  func moveRest(in path: NodePath) async throws(KeysError) -> [Int64] {
    var released: [Int64] = []
    while let directory: StoredNode = try await locate(path).directory {
      let target = ExistingParent(lease: directory.lease, leaseEnd: directory.record.leaseEnd)
      let moves: [LeaseMove] = try await moves(in: path, below: target)
      if moves.isEmpty { break }
      let condition: Etcdserverpb.Compare = .isOn(lease: directory.lease, layout.directory(path))
      let results: [[Int64]] = try await withTaskExecutorPreference(globalConcurrentExecutor) {
        () async throws(KeysError) in
        try await Concurrency.map(batches(of: moves), atOnce: Self.batchesInFlightMax) {
          [self] batch async throws(KeysError) in
          try await commit(batch, if: condition)
        }
      }
      released += results.joined()
    }
    return released
  }

  /// Revokes the former leases of moved nodes. Call it only after all moves: a subdirectory moves before or after its nodes.
  func revokeSoon(released leases: [Int64]) {
    guard !leases.isEmpty else { return }
    Task { await revokeLeases(leases) }
  }

  private func batches(of moves: [LeaseMove]) -> [ArraySlice<LeaseMove>] {
    var batches: [ArraySlice<LeaseMove>] = []
    var rest: ArraySlice<LeaseMove> = moves[...]
    while !rest.isEmpty {
      var bytes: Int = 0
      let fitting: ArraySlice<LeaseMove> = rest.prefix(movesPerTransaction).prefix { move in
        bytes += move.node.moveBytes
        return bytes <= LeaseMove.batchBytesMax
      }
      let count: Int = max(1, fitting.count)
      batches.append(rest.prefix(count))
      rest = rest.dropFirst(count)
    }
    return batches
  }

  /// Each move is a nested transaction, so that a node that changes often does not hold up the others. Returns the released leases.
  private func commit(
    _ moves: ArraySlice<LeaseMove>,
    if condition: Etcdserverpb.Compare
  ) async throws(KeysError) -> [Int64] {
    let operations: [Etcdserverpb.RequestOp] = moves.map { move in
      var nested = Etcdserverpb.TxnRequest()
      move.join(&nested, in: layout)
      return Etcdserverpb.RequestOp(request: .requestTxn(nested))
    }
    let response = try await transact(.init(compare: [condition], success: operations))
    return zip(moves, response.responses).compactMap { move, result in
      guard case .responseTxn(let nested)? = result.response, nested.succeeded else { return nil }
      return move.releasedLease
    }
  }

  /// Grants a lease that is revoked at `expiration`, in nanoseconds since 1970.
  private func grantLease(until expiration: Int64) async throws(KeysError) -> Int64 {
    let left: Int64 = max(0, (expiration - SystemTime.wallNanoseconds) / 1_000_000_000)
    let lease: Int64 = try await grantLease(seconds: left + 1).id
    expirations.add(lease, at: expiration)
    return lease
  }
}
