import MartletBase
import MartletProto

/// A node that is to be on another lease, because that of a directory above has changed. Nothing else of it changes for
/// anybody.
struct LeaseMove: Sendable {
  let node: StoredNode
  let record: NodeRecord
  let lease: Int64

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

  /// Adds the move to a transaction that is done only if the node is as it was.
  func join(_ transaction: inout Etcdserverpb.TxnRequest, in layout: KeyLayout) {
    let key = node.isDirectory ? layout.directory(node.path) : layout.file(node.path)
    transaction.compare.append(.isUnchanged(key, since: node.revision))
    transaction.success.append(.put(key, record, lease: lease))
  }
}

extension StoreCalls {
  /// The nodes in a directory that are not yet on the lease on which they are to be, now that the directory is on that
  /// of `existingParent`. Stops after `countMax` of them, and after nodes whose keys and values have `bytesMax` bytes.
  func moves(
    in directory: NodePath,
    below existingParent: ExistingParent,
    countMax: Int = .max,
    bytesMax: Int = .max
  ) async throws(KeysError) -> [LeaseMove] {
    // A directory may hold more than an event loop should look through.
    try await withTaskExecutorPreference(globalConcurrentExecutor) {
      () async throws(KeysError) in
      try await findMoves(
        in: directory,
        below: existingParent,
        countMax: countMax,
        bytesMax: bytesMax
      )
    }
  }

  private func findMoves(
    in directory: NodePath,
    below existingParent: ExistingParent,
    countMax: Int,
    bytesMax: Int
  ) async throws(KeysError) -> [LeaseMove] {
    let span = layout.subtree(of: directory)
    let (pairs, share) = try await pairs(.init(key: span.key, rangeEnd: span.end))
    defer { withExtendedLifetime(share) {} }
    let nodes = pairs.compactMap { StoredNode($0, in: layout) }
      .sorted { $0.path.bytes.lexicographicallyPrecedes($1.path.bytes) }
    var leases = [directory: existingParent]
    var moves: [LeaseMove] = []
    var bytesLeft = bytesMax
    for node in nodes {
      // A transaction names the key twice.
      bytesLeft -= 2 * node.path.bytes.count + node.record.value.count
      guard moves.count < countMax, bytesLeft >= 0 else { break }
      // A directory comes before what is in it.
      guard let above = leases[node.path.parent] else { continue }
      let target = try await lease(for: node, below: above)
      if node.isDirectory { leases[node.path] = target }
      if target.lease != node.lease {
        moves.append(LeaseMove(node, to: target, ownsLease: target.lease != above.lease))
      }
    }
    return moves
  }

  /// Moves what others have put into a directory meanwhile, and what was too much for one transaction.
  func moveRest(
    in directory: NodePath,
    below existingParent: ExistingParent
  ) async throws(KeysError) {
    while true {
      let moves = try await moves(in: directory, below: existingParent)
      if moves.isEmpty { return }
      for move in moves {
        var transaction = Etcdserverpb.TxnRequest()
        move.join(&transaction, in: layout)
        if try await transact(transaction).succeeded { settle(move) }
      }
    }
  }

  /// To be called when a node was moved: revokes the lease that it had to itself before.
  func settle(_ move: LeaseMove) {
    if !move.record.ownsLease { letGo(move.node) }
  }

  /// The lease that a node is to be on: its own when that ends first.
  private func lease(
    for node: StoredNode,
    below above: ExistingParent
  ) async throws(KeysError) -> ExistingParent {
    let expiration = node.record.expiration
    guard expiration != 0, above.lease == 0 || expiration < above.leaseEnd else { return above }
    if node.record.ownsLease { return ExistingParent(lease: node.lease, leaseEnd: expiration) }
    let left = max(0, (expiration - SystemTime.wallNanoseconds) / 1_000_000_000)
    let lease = try await grantLease(seconds: left + 1)
    expirations.add(lease.id, at: expiration)
    return ExistingParent(lease: lease.id, leaseEnd: expiration)
  }
}
