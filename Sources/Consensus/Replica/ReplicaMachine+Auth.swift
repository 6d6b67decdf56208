package import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletProto

// Applies the log's entries about users and roles, and checks the permissions for all entries.
extension ReplicaMachine {
  /// Throws when the proposer lacks the permission for the operation as of this entry. What a member
  /// proposes by itself is always permitted.
  func authorize(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest
  ) throws(RequestError) {
    guard tables.auth.isEnabled, !request.isFromMember else { return }
    do throws(AuthError) {
      try checkAccess(operation, request)
    } catch {
      throw RequestError(error)
    }
  }

  private func checkAccess(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest
  ) throws(AuthError) {
    let caller = AuthInfo(name: AuthName(request.username), revision: request.authRevision)
    switch operation {
    case .put, .deleteRange, .txn, .leaseRevoke:
      let access = try publisher.access.access(of: caller)
      guard access.isRoot || permits(operation, request, access) else { throw .permissionDenied }
    case .compaction, .leaseGrant, .leaseCheckpoint:
      // A checkpoint results from a renewal, which any user may request.
      _ = try publisher.access.managementAccess(of: caller)
    case .alarm:
      let alarm = try? Etcdserverpb.AlarmRequest(decoding: request.request)
      if alarm?.action == .get {
        _ = try publisher.access.managementAccess(of: caller)
      } else {
        try publisher.access.requireRoot(caller)
      }
    case .leaseMaintenance, .downgradeInfoSet, .clusterMemberAttributes, .clusterVersionSet,
      .baseline, .beginHistory, .setLimit, .rangeCompaction:
      try publisher.access.requireRoot(caller)
    case .authenticate:
      // There is no caller yet; the proposing member has checked the password.
      break
    case .authEnable, .authDisable, .authUserAdd, .authUserDelete, .authUserChangePassword,
      .authUserGrantRole, .authUserRevokeRole, .authRoleAdd, .authRoleDelete,
      .authRoleGrantPermission, .authRoleRevokePermission:
      // The caller's auth revision may be an older one. Otherwise consecutive changes by one
      // administrator would make each other fail.
      try publisher.access.requireRoot(caller)
    }
  }

  /// Whether the user has the permissions for all keys that a request touches. A request that cannot be
  /// decoded touches none, and is ignored when it is applied.
  private func permits(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest,
    _ access: UserAccess
  ) -> Bool {
    let leaseKeys: UserAccess.LeaseKeys = { [leases, store] lease, body in
      leases.allKeysSatisfy(of: lease, progress: { store.noteSteps($0) }, body)
    }
    switch operation {
    case .put:
      let put: Etcdserverpb.PutRequest.View? = decoded(request)
      return put.map { access.permits($0, leaseKeys) } ?? true
    case .deleteRange:
      let delete: Etcdserverpb.DeleteRangeRequest.View? = decoded(request)
      return delete.map { access.permits($0) } ?? true
    case .txn:
      let txn: Etcdserverpb.TxnRequest.View? = decoded(request)
      return txn.map { access.permits($0, leaseKeys) } ?? true
    case .leaseRevoke:
      let revoke: Etcdserverpb.LeaseRevokeRequest.View? = decoded(request)
      return revoke.map { access.permitsWriting(keysOf: LeaseID($0.id), leaseKeys) } ?? true
    default:
      return false
    }
  }

  /// Changes users or roles. All of the answers have a header and nothing else.
  func applyAuth(
    _ operation: ReplicatedOperation,
    _ request: InternalRequest,
    header: ResponseHeader
  ) {
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      var changed = auth
      do {
        try Self.change(&changed, operation, request.request)
        if changed != auth { tables.auth = changed }
      } catch let error as AuthError {
        throw RequestError(error)
      } catch {
        // A request that cannot be decoded changes nothing, the same way on every member.
      }
      header.write(revision: store.appliedRevision, into: &reply)
    }
  }

  /// Applies a log-in, which makes a token known to every member. The request names the user and the
  /// revision of the credentials that were checked. If they have changed since, the log-in fails.
  func applyLogIn(_ request: InternalRequest, header: ResponseHeader) {
    guard
      let message = try? Etcdserverpb.InternalAuthenticateRequest(decoding: request.request)
    else { return }
    let user = auth.user(AuthName(request.username))
    reply(to: request.handle) { (reply: inout ByteWriter) throws(RequestError) in
      guard auth.isEnabled else { throw .authNotEnabled }
      guard let user, user.credentialRevision == request.authRevision else {
        throw .authenticationFailed
      }
      let token = "\(message.simpleToken).\(context.index.rawValue)"
      publisher.loggedIn(LogIn(user: user, token: token), auth.revision)
      header.write(revision: store.appliedRevision, into: &reply)
      Etcdserverpb.AuthenticateResponse(token: token).encode(into: &reply)
    }
  }

  /// Carries out a change that was checked. Throws `AuthError`, or `DecodeError` with nothing changed.
  package static func change(
    _ state: inout AuthState,
    _ operation: ReplicatedOperation,
    _ bytes: UnsafeRawBufferPointer
  ) throws {
    switch operation {
    case .authEnable:
      try state.enable()
    case .authDisable:
      state.disable()
    case .authUserAdd:
      let add = try Etcdserverpb.AuthUserAddRequest(decoding: bytes)
      try state.addUser(
        AuthName(add.name.utf8),
        passwordHash: PasswordField.hash(in: add.hashedPassword),
        hasNoPassword: add.options?.noPassword ?? false
      )
    case .authUserDelete:
      let delete = try Etcdserverpb.AuthUserDeleteRequest(decoding: bytes)
      try state.deleteUser(AuthName(delete.name.utf8))
    case .authUserChangePassword:
      let change = try Etcdserverpb.AuthUserChangePasswordRequest(decoding: bytes)
      try state.changePassword(
        AuthName(change.name.utf8),
        passwordHash: PasswordField.hash(in: change.hashedPassword)
      )
    case .authUserGrantRole:
      let grant = try Etcdserverpb.AuthUserGrantRoleRequest(decoding: bytes)
      try state.grantRole(AuthName(grant.role.utf8), to: AuthName(grant.user.utf8))
    case .authUserRevokeRole:
      let revoke = try Etcdserverpb.AuthUserRevokeRoleRequest(decoding: bytes)
      try state.revokeRole(AuthName(revoke.role.utf8), from: AuthName(revoke.name.utf8))
    case .authRoleAdd:
      try state.addRole(AuthName(try Etcdserverpb.AuthRoleAddRequest(decoding: bytes).name.utf8))
    case .authRoleDelete:
      let delete = try Etcdserverpb.AuthRoleDeleteRequest(decoding: bytes)
      try state.deleteRole(AuthName(delete.role.utf8))
    case .authRoleGrantPermission:
      try grantPermission(&state, try Etcdserverpb.AuthRoleGrantPermissionRequest(decoding: bytes))
    case .authRoleRevokePermission:
      let revoke = try Etcdserverpb.AuthRoleRevokePermissionRequest(decoding: bytes)
      try state.revoke(
        key: revoke.key,
        rangeEnd: revoke.rangeEnd,
        from: AuthName(revoke.role.utf8)
      )
    default:
      preconditionFailure("\(operation) is not about users or roles")
    }
  }

  private static func grantPermission(
    _ state: inout AuthState,
    _ grant: Etcdserverpb.AuthRoleGrantPermissionRequest
  ) throws(AuthError) {
    guard let permission = grant.perm else { throw .permissionNotGiven }
    let role = AuthName(grant.name.utf8)
    do throws(AuthError) {
      try state.grant(try Permission(permission), to: role)
    } catch .invalidManagement {
      // As in etcd, errors in the keys or the role take precedence over an unknown kind of permission.
      var trial = state
      try trial.grant(
        Permission(.read, key: permission.key, rangeEnd: permission.rangeEnd),
        to: role
      )
      throw .invalidManagement
    }
  }
}
