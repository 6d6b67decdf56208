package import MartletBase
package import MartletProto

/// The permissions of one user at one auth revision.
///
/// The checks consider every key that a request could touch, whatever the store holds: both branches of
/// a txn, nested ones included, compares as reads, and the keys on a lease that a put attaches to.
package struct UserAccess: Sendable {
  /// Whether the user has the role `root`, which permits everything.
  package let isRoot: Bool
  package let roles: [AuthName]
  private let reading: KeyRanges
  private let writing: KeyRanges

  /// Returns whether all keys that are attached to a lease are in the ranges. A lease that does not exist has no keys.
  package typealias LeaseKeys = (LeaseID, KeyRanges) -> Bool

  init(_ user: AuthUser, in state: AuthState) {
    isRoot = user.isRoot
    roles = user.roles
    let permissions: [Permission] =
      isRoot ? [] : user.roles.compactMap { state.role($0) }.flatMap(\.permissions)
    reading = KeyRanges(permissions.filter(\.kind.allowsReading))
    writing = KeyRanges(permissions.filter(\.kind.allowsWriting))
  }

  /// Whether every key of a range may be read. For the form of `rangeEnd` see `KeyRanges.cover`.
  package func permitsReading(
    _ key: UnsafeRawBufferPointer,
    _ rangeEnd: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)
  ) -> Bool {
    isRoot || reading.cover(key, rangeEnd)
  }

  /// Whether every key of a range may be written.
  package func permitsWriting(
    _ key: UnsafeRawBufferPointer,
    _ rangeEnd: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)
  ) -> Bool {
    isRoot || writing.cover(key, rangeEnd)
  }

  /// Whether every key attached to a lease may be written. That is needed to revoke the lease, which
  /// deletes them, and to attach another key to it, which then expires together with them.
  package func permitsWriting(keysOf lease: LeaseID, _ leaseKeys: LeaseKeys) -> Bool {
    isRoot || leaseKeys(lease, writing)
  }

  /// Whether every key attached to a lease may be read.
  package func permitsReading(keysOf lease: LeaseID, _ leaseKeys: LeaseKeys) -> Bool {
    isRoot || leaseKeys(lease, reading)
  }

  package func permits(_ request: Etcdserverpb.RangeRequest.View) -> Bool {
    permitsReading(request.key, request.rangeEnd)
  }

  package func permits(_ request: Etcdserverpb.PutRequest.View, _ leaseKeys: LeaseKeys) -> Bool {
    guard permitsWriting(request.key) else { return false }
    if request.prevKV && !permitsReading(request.key) { return false }
    return request.lease == 0 || permitsWriting(keysOf: LeaseID(request.lease), leaseKeys)
  }

  package func permits(_ request: Etcdserverpb.DeleteRangeRequest.View) -> Bool {
    guard permitsWriting(request.key, request.rangeEnd) else { return false }
    return !request.prevKV || permitsReading(request.key, request.rangeEnd)
  }

  package func permits(_ request: Etcdserverpb.TxnRequest.View, _ leaseKeys: LeaseKeys) -> Bool {
    if isRoot { return true }
    return request.compare.allSatisfy { permitsReading($0.key, $0.rangeEnd) }
      && permits(request.success, leaseKeys) && permits(request.failure, leaseKeys)
  }

  /// For a txn that writes nothing.
  package func permitsReading(_ request: Etcdserverpb.TxnRequest.View) -> Bool {
    permits(request) { _, _ in false }
  }

  package func readsTheSameKeys(as other: UserAccess) -> Bool {
    isRoot == other.isRoot && reading == other.reading
  }

  private func permits(
    _ operations: RepeatedView<Etcdserverpb.RequestOp.View>,
    _ leaseKeys: LeaseKeys
  ) -> Bool {
    operations.allSatisfy { operation in
      switch operation.request {
      case .requestRange(let range): permits(range)
      case .requestPut(let put): permits(put, leaseKeys)
      case .requestDeleteRange(let delete): permits(delete)
      case .requestTxn(let nested): permits(nested, leaseKeys)
      // Such an operation is rejected as invalid when the request is checked or applied.
      case nil: true
      }
    }
  }
}
