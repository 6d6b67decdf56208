package import MartletAuth
package import MartletBase
package import MartletLease
import MartletMVCC
import MartletProto

/// Protects a lease from users other than its owner, the user who was granted it. For one version of the users and roles.
/// Confined to one thread.
///
/// In etcd only its keys protect a lease. Anybody who knows the ID of one without keys can revoke it, or attach a key that the
/// owner may not write, after which the owner can neither renew nor use it.
package struct LeaseOwners {
  private var access: AccessChecker
  /// The users whose leases are protected. Root cannot be locked out, and a user without a role can only pass its leases on.
  private lazy var names: [UserKey: AuthName] = Dictionary(
    access.state.users.lazy.filter { !$0.isRoot && !$0.roles.isEmpty }
      .map { (UserKey($0.name), $0.name) },
    uniquingKeysWith: { first, _ in first }
  )

  package init(_ auth: AuthState) {
    access = AccessChecker(auth)
  }

  /// Whether the lease has no keys, and its owner has none of the roles of `user`, who then may neither list nor revoke it.
  package mutating func reserves(
    _ lease: LeaseID,
    in leases: LeaseRegistry,
    against user: UserAccess
  ) -> Bool {
    guard let key = leases.stored(lease)?.owner, leases.allKeysSatisfy(of: lease, { _ in false }),
      let owner = permissions(of: key)
    else { return false }
    return !owner.roles.contains(where: user.roles.contains)
  }

  /// Whether the owner of the put's lease may write its key. `user` is the name of the put's proposer.
  mutating func accepts(
    _ put: Etcdserverpb.PutRequest.View,
    by user: UnsafeRawBufferPointer,
    in leases: LeaseRegistry
  ) -> Bool {
    guard put.lease != 0, let key = leases.stored(LeaseID(put.lease))?.owner, key != UserKey(user)
    else { return true }
    return permissions(of: key)?.permitsWriting(put.key) ?? true
  }

  /// The same for all puts in both branches of a transaction.
  mutating func accepts(
    _ txn: Etcdserverpb.TxnRequest.View,
    by user: UnsafeRawBufferPointer,
    in leases: LeaseRegistry
  ) -> Bool {
    accepts(txn.success, by: user, in: leases) && accepts(txn.failure, by: user, in: leases)
  }

  private mutating func accepts(
    _ operations: RepeatedView<Etcdserverpb.RequestOp.View>,
    by user: UnsafeRawBufferPointer,
    in leases: LeaseRegistry
  ) -> Bool {
    operations.allSatisfy { operation in
      switch operation.request {
      case .requestPut(let put): accepts(put, by: user, in: leases)
      case .requestTxn(let nested): accepts(nested, by: user, in: leases)
      case .requestRange, .requestDeleteRange, nil: true
      }
    }
  }

  /// Nil unless the owner's leases are protected.
  private mutating func permissions(of owner: UserKey) -> UserAccess? {
    guard owner != .none, let name = names[owner] else { return nil }
    return try? access.access(ofUser: name)
  }
}
