import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletProto

// The permission that each log operation requires.
extension AccessChecker {
  /// Throws when the proposer may not request the operation. Returns the proposer's permissions if they still have to be
  /// checked against the request's keys.
  mutating func authorize(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest,
    at level: FeatureLevel
  ) throws(AuthError) -> UserAccess? {
    let caller = AuthInfo(name: AuthName(request.username), revision: request.authRevision)
    switch operation {
    case .put, .deleteRange, .txn, .leaseRevoke:
      // The permissions as of this entry decide. At lower levels, any change of a user or role since the proposal rejects it.
      let user: UserAccess =
        level >= .teams ? try managementAccess(of: caller) : try access(of: caller)
      return user.isRoot ? nil : user
    case .compaction, .leaseGrant, .leaseCheckpoint:
      // A checkpoint results from a renewal, which any user may request.
      _ = try managementAccess(of: caller)
    case .alarm:
      let alarm = try? Etcdserverpb.AlarmRequest(decoding: request.request)
      if alarm?.action == .get {
        _ = try managementAccess(of: caller)
      } else {
        try requireRoot(caller)
      }
    case .leaseMaintenance, .downgradeInfoSet, .clusterMemberAttributes, .clusterVersionSet,
      .baseline, .beginHistory, .recordBackup, .changeCredentials, .setLimit, .setSetting,
      .rangeCompaction:
      try requireRoot(caller)
    case .authenticate:
      // There is no caller yet; the proposing member has checked the password.
      break
    case .authEnable, .authDisable, .authUserAdd, .authUserDelete, .authUserChangePassword,
      .authUserGrantRole, .authUserRevokeRole, .authRoleAdd, .authRoleDelete,
      .authRoleGrantPermission, .authRoleRevokePermission:
      // The caller's auth revision may be an older one. Otherwise consecutive changes by one
      // administrator would make each other fail.
      try requireRoot(caller)
    }
    return nil
  }
}

extension UserAccess {
  /// Whether the user has the permissions for all keys and leases that a request touches. A request that cannot be
  /// decoded touches none, and is ignored when it is applied.
  func permits(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest,
    _ context: ApplyContext,
    leases: LeaseRegistry,
    store: Store,
    owners: inout LeaseOwners
  ) -> Bool {
    let name: UnsafeRawBufferPointer = request.username
    let leaseKeys: UserAccess.LeaseKeys = { lease, ranges in
      leases.allKeys(of: lease, areIn: ranges) { store.noteSteps($0) }
    }
    switch operation {
    case .put:
      let put: Etcdserverpb.PutRequest.View? = context.decode(request)
      return put.map { permits($0, leaseKeys) && owners.accepts($0, by: name, in: leases) } ?? true
    case .deleteRange:
      let delete: Etcdserverpb.DeleteRangeRequest.View? = context.decode(request)
      return delete.map { permits($0) } ?? true
    case .txn:
      let txn: Etcdserverpb.TxnRequest.View? = context.decode(request)
      return txn.map { permits($0, leaseKeys) && owners.accepts($0, by: name, in: leases) } ?? true
    case .leaseRevoke:
      let revoke: Etcdserverpb.LeaseRevokeRequest.View? = context.decode(request)
      if let revoke, owners.reserves(LeaseID(revoke.id), in: leases, against: self) {
        return false
      }
      return revoke.map { permitsWriting(keysOf: LeaseID($0.id), leaseKeys) } ?? true
    default:
      return false
    }
  }
}
