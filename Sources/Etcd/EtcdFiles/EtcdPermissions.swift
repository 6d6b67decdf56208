import MartletAuth
import MartletBase
import MartletLease
import MartletProto
import MartletReplica

/// The permission checks that etcd makes when it applies an entry while authentication is enabled.
///
/// Patch releases have changed some of them. `isStrict` selects the strictest or the most lenient checks that any patch
/// of `release` has; where both agree, the outcome is certain.
struct EtcdPermissions {
  let release: EtcdRelease
  let isStrict: Bool
  let leases: LeaseRegistry
  /// Whether the user has the role `root`.
  let isAdministrator: Bool
  /// Whether the user was authenticated after the last change of users and roles.
  private let isCurrent: Bool
  private let reading: KeyRanges
  private let writing: KeyRanges

  /// Patches of 3.4 to 3.6 added the checks of nested transactions, and of leases and previous values in transactions.
  private var checksWholeTransactions: Bool { isStrict || release >= .minor7 }
  /// Patches of 3.4 and 3.5 stopped checking an administrator's auth revision for the keys of a lease.
  private var trustsAdministrator: Bool { !isStrict || release >= .minor6 }

  init(
    of proposer: Proposer,
    in auth: AuthState,
    leases: LeaseRegistry,
    release: EtcdRelease,
    isStrict: Bool
  ) {
    self.release = release
    self.isStrict = isStrict
    self.leases = leases
    let user = auth.user(AuthState.importedName(proposer.username))
    isAdministrator = user?.isRoot ?? false
    isCurrent = proposer.authRevision >= auth.revision
    // etcd sorts the empty key after all others, so a range that starts there is empty.
    let permissions = (user?.roles ?? []).flatMap { auth.role($0)?.permissions ?? [] }
      .filter { !$0.key.isEmpty }
    reading = KeyRanges(permissions.filter(\.kind.allowsReading))
    writing = KeyRanges(permissions.filter(\.kind.allowsWriting))
  }

  func permits(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    in arena: Arena
  ) throws(DecodeError) -> Bool {
    switch operation {
    case .put:
      return permits(try Etcdserverpb.PutRequest.View(decoding: request, in: arena))
    case .deleteRange:
      return permits(try Etcdserverpb.DeleteRangeRequest.View(decoding: request, in: arena))
    case .txn:
      return permits(try Etcdserverpb.TxnRequest.View(decoding: request, in: arena))
    case .leaseRevoke:
      return permits(keysOf: try Etcdserverpb.LeaseRevokeRequest(decoding: request).id)
    default:
      return isAdministrator || !operation.changesAuth
    }
  }

  private func covers(
    _ ranges: KeyRanges,
    _ key: UnsafeRawBufferPointer,
    _ rangeEnd: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)
  ) -> Bool {
    isCurrent && (isAdministrator || ranges.cover(key, rangeEnd))
  }

  private func permits(keysOf lease: Int64) -> Bool {
    if lease == 0 || (isAdministrator && trustsAdministrator) { return true }
    if isCurrent && isAdministrator { return true }
    return leases.allKeys(of: LeaseID(lease), areIn: isCurrent ? writing : KeyRanges())
  }

  private func permits(_ put: Etcdserverpb.PutRequest.View) -> Bool {
    covers(writing, put.key) && (!put.prevKV || covers(reading, put.key))
      && permits(keysOf: put.lease)
  }

  private func permits(_ delete: Etcdserverpb.DeleteRangeRequest.View) -> Bool {
    covers(writing, delete.key, delete.rangeEnd)
      && (!delete.prevKV || covers(reading, delete.key, delete.rangeEnd))
  }

  private func permits(_ txn: Etcdserverpb.TxnRequest.View) -> Bool {
    txn.compare.allSatisfy { covers(reading, $0.key, $0.rangeEnd) }
      && permits(txn.success) && permits(txn.failure)
  }

  private func permits(_ branch: RepeatedView<Etcdserverpb.RequestOp.View>) -> Bool {
    branch.allSatisfy { operation in
      switch operation.request {
      case .requestRange(let range): covers(reading, range.key, range.rangeEnd)
      case .requestPut(let put): checksWholeTransactions ? permits(put) : covers(writing, put.key)
      case .requestDeleteRange(let delete): permits(delete)
      case .requestTxn(let nested): !checksWholeTransactions || permits(nested)
      case nil: true
      }
    }
  }
}

extension ReplicatedOperation {
  /// Whether the operation changes users or roles, or enables or disables authentication.
  var changesAuth: Bool {
    switch self {
    case .authEnable, .authDisable, .authUserAdd, .authUserDelete, .authUserChangePassword,
      .authUserGrantRole, .authUserRevokeRole, .authRoleAdd, .authRoleDelete,
      .authRoleGrantPermission, .authRoleRevokePermission:
      true
    default: false
    }
  }
}
