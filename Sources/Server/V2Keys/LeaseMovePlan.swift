/// Decides which nodes of a directory must move to which lease. It has no I/O, so it only lists the leases to grant.
struct LeaseMovePlan {
  private enum Lease: Equatable {
    /// 0 for none.
    case existing(Int64)
    /// A position in `grants`.
    case new(Int)
  }

  private struct Target {
    var lease: Lease
    /// See `NodeRecord.leaseEnd`.
    var leaseEnd: Int64
  }

  /// The expiration times of the leases that must be granted first.
  private(set) var grants: [Int64] = []
  private var planned: [(node: StoredNode, target: Target, ownsLease: Bool)] = []

  /// `nodes` are those below `directory`, which is on the lease of `existingParent`. The plan ends after `countMax` moves,
  /// and after nodes of `bytesMax` bytes.
  init(
    _ nodes: [StoredNode],
    in directory: NodePath,
    below existingParent: ExistingParent,
    countMax: Int,
    bytesMax: Int
  ) {
    var targets: [NodePath: Target] = [
      directory: Target(lease: .existing(existingParent.lease), leaseEnd: existingParent.leaseEnd)
    ]
    var bytesLeft: Int = bytesMax
    // A directory sorts before its nodes.
    for node in nodes.sorted(by: { $0.path.bytes.lexicographicallyPrecedes($1.path.bytes) }) {
      bytesLeft -= node.moveBytes
      guard planned.count < countMax, bytesLeft >= 0 else { break }
      guard let above: Target = targets[node.path.parent] else { continue }
      let target: Target = self.target(of: node, below: above)
      if node.isDirectory { targets[node.path] = target }
      if target.lease != .existing(node.lease) {
        planned.append((node, target, ownsLease: target.lease != above.lease))
      }
    }
  }

  /// `granted` has the ID of a lease for each of `grants`.
  func moves(granted: [Int64]) -> [LeaseMove] {
    planned.map { node, target, ownsLease in
      let lease: Int64 =
        switch target.lease {
        case .existing(let id): id
        case .new(let position): granted[position]
        }
      let parent = ExistingParent(lease: lease, leaseEnd: target.leaseEnd)
      return LeaseMove(node, to: parent, ownsLease: ownsLease)
    }
  }

  /// A node needs a lease of its own if it expires before its directory.
  private mutating func target(of node: StoredNode, below above: Target) -> Target {
    let expiration: Int64 = node.record.expiration
    guard expiration != 0, above.lease == .existing(0) || expiration < above.leaseEnd else {
      return above
    }
    if node.record.ownsLease { return Target(lease: .existing(node.lease), leaseEnd: expiration) }
    grants.append(expiration)
    return Target(lease: .new(grants.count - 1), leaseEnd: expiration)
  }
}

extension StoredNode {
  /// The approximate size of its move in a transaction, which names the key twice.
  var moveBytes: Int { 2 * path.bytes.count + record.value.count }
}
