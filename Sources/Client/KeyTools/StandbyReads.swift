import MartletClient
import MartletProto
import Synchronization

/// Lets a `Connection` read a standby: a linearizable read that a standby rejects is repeated there as serializable.
/// Work that writes to the same cluster must not use it, because it would plan its changes from stale data.
package final class StandbyReads: Sendable {
  private let isUsed = Atomic<Bool>(false)
  private let announce: @Sendable (_ endpoint: String?) -> Void

  /// `announce` is called before the first read of a standby.
  package init(announce: @escaping @Sendable (_ endpoint: String?) -> Void) {
    self.announce = announce
  }

  package var hasReadStandby: Bool { isUsed.load(ordering: .relaxed) }

  func noteRead(at endpoint: String?) {
    if !isUsed.exchange(true, ordering: .relaxed) { announce(endpoint) }
  }

  /// Nil if the request has no serializable form.
  static func serializable<Request: Message>(_ request: Request) -> Request? {
    switch request {
    case var range as Etcdserverpb.RangeRequest:
      range.serializable = true
      return range as? Request
    case var txn as Etcdserverpb.TxnRequest:
      txn.success = txn.success.map(serializable(operation:))
      txn.failure = txn.failure.map(serializable(operation:))
      return txn as? Request
    case var lookup as Martletpb.RevisionAtRequest:
      lookup.serializable = true
      return lookup as? Request
    default: return nil
    }
  }

  private static func serializable(operation: Etcdserverpb.RequestOp) -> Etcdserverpb.RequestOp {
    switch operation.request {
    case .requestRange(let range): .init(request: serializable(range).map { .requestRange($0) })
    case .requestTxn(let txn): .init(request: serializable(txn).map { .requestTxn($0) })
    default: operation
    }
  }
}
