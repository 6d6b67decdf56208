package import MartletClient
package import MartletProto

/// Writes or deletes a key only if no other client has modified it since it was read.
package enum GuardedChange: Sendable {
  /// Without a lease, an existing key keeps its current one.
  case put([UInt8], lease: Int64? = nil)
  case delete

  package enum Outcome: Sendable {
    case done(revision: Int64)
    /// Nothing was changed. The key is now this; nil when it does not exist.
    case changedMeanwhile(Mvccpb.KeyValue?)
  }

  /// `modRevision` is the key's when it was read; 0 if it did not exist.
  package func commit(
    to key: [UInt8],
    at modRevision: Int64,
    _ connection: Connection
  ) async throws(ClientError) -> Outcome {
    let change: Etcdserverpb.RequestOp
    switch self {
    case .put(let value, let lease):
      let keepsLease = lease == nil && modRevision != 0
      change = .put(.init(key: key, value: value, lease: lease ?? 0, ignoreLease: keepsLease))
    case .delete: change = .delete(key)
    }
    let response = try await connection.txn(
      .init(compare: [.isUnchanged(key, modRevision)], success: [change], failure: [.get(key)])
    )
    if response.succeeded { return .done(revision: response.header?.revision ?? 0) }
    guard case .responseRange(let range) = response.responses.first?.response else {
      return .changedMeanwhile(nil)
    }
    return .changedMeanwhile(range.kvs.first)
  }
}
