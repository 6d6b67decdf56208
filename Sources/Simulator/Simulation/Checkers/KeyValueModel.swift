import MartletBase
import MartletProto
import MartletReplica

/// A client's request, or something that the cluster did by itself, in the form that the linearizability
/// checker takes.
struct KeyValueOperation {
  enum Request {
    case put(Etcdserverpb.PutRequest)
    case deleteRange(Etcdserverpb.DeleteRangeRequest)
    case txn(Etcdserverpb.TxnRequest)
    case range(Etcdserverpb.RangeRequest)
    case leaseGrant(Etcdserverpb.LeaseGrantRequest)
    case leaseRevoke(Etcdserverpb.LeaseRevokeRequest)
    /// The expiry of a lease.
    case expiry(Int64)
  }

  var request: Request
  /// Nil when the client never got a response.
  var outcome: Oracle.Outcome?
  /// The store's revision directly after the operation, from the header of the response.
  var revision: Int64?
  /// In a simulation: the entry of a write, or the last entry that was applied before a read.
  var index: UInt64 = 0
}

/// The whole store as one object, because a txn can involve any keys and all keys share the revision.
struct KeyValueModel: SequentialModel {
  var initial: Model { Model(keepsHistory: false) }

  func stamp(_ state: Model) -> Int64 { state.current }

  func stamp(of operation: KeyValueOperation) -> Int64? { operation.revision }

  func step(_ state: Model, _ operation: KeyValueOperation) -> Model? {
    // An operation adds at most one revision.
    if let revision = operation.revision, !(0...1).contains(revision - state.current) { return nil }
    var next = state
    let outcome = Self.apply(operation.request, to: &next)
    if let revision = operation.revision, revision != next.current { return nil }
    guard let seen = operation.outcome else { return next }
    return seen == outcome ? next : nil
  }

  /// An outcome in the form that the model can produce without history: the results of ranges at old
  /// revisions are left out. Nil for a txn that failed because of such a range, and so changed nothing.
  static func comparable(
    _ outcome: Oracle.Outcome,
    _ request: KeyValueOperation.Request
  ) -> Oracle.Outcome? {
    // The oracle checks the limits and alarms. A write that one rejects changes nothing.
    if outcome == .failure(.limitExceeded) || outcome == .failure(.corrupt) { return nil }
    guard case .txn(let txn) = request else { return outcome }
    switch outcome {
    case .failure(.compacted), .failure(.futureRevision): return nil
    case .failure: return outcome
    case .message(let bytes):
      guard var response = try? Etcdserverpb.TxnResponse(decoding: bytes) else { return outcome }
      let branch = response.succeeded ? txn.success : txn.failure
      for (index, operation) in branch.enumerated() where index < response.responses.count {
        if case .requestRange(let range) = operation.request, range.revision != 0 {
          response.responses[index].response = .responseRange(.init())
        }
      }
      return .message(response.encoded())
    }
  }

  static func apply(_ request: KeyValueOperation.Request, to model: inout Model) -> Oracle.Outcome {
    do throws(RequestError) {
      switch request {
      case .put(let put): return .message(try model.apply(put).encoded())
      case .deleteRange(let delete): return .message(model.apply(delete).encoded())
      case .txn(let txn): return .message(try model.apply(txn).encoded())
      case .range(let range): return .message(model.range(range, header: model.current).encoded())
      case .leaseGrant(let grant): return .message(try model.apply(grant, at: 0).encoded())
      case .leaseRevoke(let revoke): return .message(try model.apply(revoke).encoded())
      case .expiry(let lease):
        model.end(lease)
        return .message([])
      }
    } catch {
      return .failure(error)
    }
  }
}
