import MartletClient
import MartletProto

/// Writes or deletes a key only if nobody has changed it since it was read.
struct GuardedChange: Sendable {
  enum Operation: Sendable {
    /// With no lease given, a key that exists keeps the one that it has.
    case put([UInt8], lease: Int64? = nil)
    case delete
  }

  /// What came of it.
  enum Outcome: Sendable {
    case done(revision: Int64)
    /// Nothing was changed. The key is now this; nil when it does not exist.
    case changedMeanwhile(Mvccpb.KeyValue?)
  }

  let key: [UInt8]
  /// The revision of the key's last change when it was read; 0 when it did not exist.
  let modRevision: Int64
  let operation: Operation

  func commit(_ connection: Connection) async throws(ClientError) -> Outcome {
    let change: Etcdserverpb.RequestOp
    switch operation {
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
