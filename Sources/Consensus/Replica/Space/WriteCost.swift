package import MartletProto

/// Estimates how many bytes a write adds to the store, for the check of the quota before it is
/// proposed. 0 for a write that adds nothing.
package enum WriteCost {
  /// The bytes that a pair takes beside its key and value: revisions, its place in a page, its share of
  /// the index.
  package static let pairOverheadBytes = 256
  /// The bytes that a lease takes.
  package static let leaseBytes = 64

  package static func bytes(of put: Etcdserverpb.PutRequest.View) -> Int {
    pairOverheadBytes + put.key.count + put.value.count
  }

  /// The cost of the more expensive branch, nested txns included.
  package static func bytes(of txn: Etcdserverpb.TxnRequest.View) -> Int {
    max(bytes(of: txn.success), bytes(of: txn.failure))
  }

  private static func bytes(of branch: RepeatedView<Etcdserverpb.RequestOp.View>) -> Int {
    var sum = 0
    for operation in branch {
      switch operation.request {
      case .requestPut(let put): sum += bytes(of: put)
      case .requestTxn(let nested): sum += bytes(of: nested)
      case .requestRange, .requestDeleteRange, nil: continue
      }
    }
    return sum
  }
}
