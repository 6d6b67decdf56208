import MartletProto
import MartletRPC

/// Users, roles and permissions.
///
/// While authentication is enabled, changes and the lists of all users and roles require the root role. Besides the common
/// errors of ``ClientError``, a call throws `userNotFound` or `roleNotFound` if a user or role that it needs does not exist.
/// All changes are idempotent, but a repeated addition, removal or revocation throws because its work is already done.
public struct Auth: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> Auth {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  private func call<Request: Message, Response: Message>(
    _ name: CallName,
    _ effect: RequestEffect,
    _ method: (AuthClient) -> (Request, CallOptions) async throws(RPCError) -> Response,
    _ request: Request
  ) async throws(ClientError) -> Response {
    try await scope.call(name, effect) { attempt async throws(RPCError) in
      try await method(AuthClient(attempt.client))(request, attempt.options)
    }
  }

  // MARK: Authentication

  public struct Status: Hashable, Sendable {
    public var header: ResponseHeader
    public var isEnabled: Bool
    /// Grows with every change of users, roles and permissions.
    public var authRevision: UInt64
  }

  /// Returns whether authentication is enabled. etcd 3.4 lacks this call.
  public func status() async throws(ClientError) -> Status {
    let response = try await call(
      "Auth/AuthStatus",
      .read,
      AuthClient.authStatus,
      Etcdserverpb.AuthStatusRequest()
    )
    return Status(
      header: ResponseHeader(response.header),
      isEnabled: response.enabled,
      authRevision: response.authRevision
    )
  }

  /// Requires clients to authenticate. Throws `rootUserMissing` or `rootRoleMissing` unless the user `root` has the role
  /// `root`.
  public func enable() async throws(ClientError) {
    _ = try await call(
      "Auth/AuthEnable",
      .write,
      AuthClient.authEnable,
      Etcdserverpb.AuthEnableRequest()
    )
  }

  /// Gives every client full access. Users and roles are kept.
  public func disable() async throws(ClientError) {
    _ = try await call(
      "Auth/AuthDisable",
      .write,
      AuthClient.authDisable,
      Etcdserverpb.AuthDisableRequest()
    )
  }

  // MARK: Users

  /// Creates a user without roles. With a nil `password`, the user authenticates only by certificate. An empty
  /// password never logs in, and one of more than 72 bytes is rejected. Throws `userExists` or
  /// `userNameEmpty`.
  public func addUser(_ name: String, password: String?) async throws(ClientError) {
    var request = Etcdserverpb.AuthUserAddRequest(name: name, password: password ?? "")
    if password == nil { request.options = Authpb.UserAddOptions(noPassword: true) }
    _ = try await call("Auth/UserAdd", .write, AuthClient.userAdd, request)
  }

  /// Throws `invalidAuthManagement` for `root` while authentication is enabled.
  public func removeUser(_ name: String) async throws(ClientError) {
    let request = Etcdserverpb.AuthUserDeleteRequest(name: name)
    _ = try await call("Auth/UserDelete", .write, AuthClient.userDelete, request)
  }

  /// Replaces the password, and invalidates the user's tokens. A client that logs in as this user, including this one, must
  /// be created again with the new password. A user who was added without a password does not get one.
  public func changePassword(
    of name: String,
    to password: String
  ) async throws(ClientError) {
    let request = Etcdserverpb.AuthUserChangePasswordRequest(name: name, password: password)
    _ = try await call("Auth/UserChangePassword", .write, AuthClient.userChangePassword, request)
  }

  /// Returns the names of all users.
  public func users() async throws(ClientError) -> [String] {
    try await call("Auth/UserList", .read, AuthClient.userList, Etcdserverpb.AuthUserListRequest())
      .users
  }

  /// Returns the names of a user's roles. Users may read their own.
  public func roles(of user: String) async throws(ClientError) -> [String] {
    let request = Etcdserverpb.AuthUserGetRequest(name: user)
    return try await call("Auth/UserGet", .read, AuthClient.userGet, request).roles
  }

  /// Gives the user the role's permissions. Succeeds if the user already has the role.
  public func grantRole(_ role: String, to user: String) async throws(ClientError) {
    let request = Etcdserverpb.AuthUserGrantRoleRequest(user: user, role: role)
    _ = try await call("Auth/UserGrantRole", .write, AuthClient.userGrantRole, request)
  }

  /// Throws `roleNotGranted`, and `invalidAuthManagement` for the root role of `root` while authentication is enabled.
  public func revokeRole(_ role: String, from user: String) async throws(ClientError) {
    let request = Etcdserverpb.AuthUserRevokeRoleRequest(name: user, role: role)
    _ = try await call("Auth/UserRevokeRole", .write, AuthClient.userRevokeRole, request)
  }

  // MARK: Roles

  /// Creates a role without permissions. Throws `roleExists` or `roleNameEmpty`.
  public func addRole(_ name: String) async throws(ClientError) {
    _ = try await call(
      "Auth/RoleAdd",
      .write,
      AuthClient.roleAdd,
      Etcdserverpb.AuthRoleAddRequest(name: name)
    )
  }

  /// Also revokes the role from all users. Throws `invalidAuthManagement` for `root` while authentication is enabled.
  public func removeRole(_ name: String) async throws(ClientError) {
    let request = Etcdserverpb.AuthRoleDeleteRequest(role: name)
    _ = try await call("Auth/RoleDelete", .write, AuthClient.roleDelete, request)
  }

  /// Returns the names of all roles.
  public func roles() async throws(ClientError) -> [String] {
    try await call("Auth/RoleList", .read, AuthClient.roleList, Etcdserverpb.AuthRoleListRequest())
      .roles
  }

  /// A role's access to a range of keys.
  public struct Permission: Hashable, Sendable {
    public enum Access: Hashable, Sendable {
      case read, write, readWrite
    }

    public var access: Access
    public var range: KeyRange

    public init(_ access: Access, _ range: KeyRange) {
      self.access = access
      self.range = range
    }
  }

  /// Returns the ranges that a role may access. Users may read those of their own roles.
  public func permissions(of role: String) async throws(ClientError) -> [Permission] {
    let request = Etcdserverpb.AuthRoleGetRequest(role: role)
    let response = try await call("Auth/RoleGet", .read, AuthClient.roleGet, request)
    return response.perm.map { wire in
      let access: Permission.Access =
        switch wire.permType {
        case .write: .write
        case .readwrite: .readWrite
        default: .read
        }
      return Permission(access, KeyRange(start: wire.key, end: wire.rangeEnd))
    }
  }

  /// Grants a permission to a role, replacing any earlier one for the same range. Throws `invalidAuthManagement` for an empty
  /// key, or a range that does not end after its start.
  public func grant(_ permission: Permission, to role: String) async throws(ClientError) {
    let kind: Authpb.Permission.Kind =
      switch permission.access {
      case .read: .read
      case .write: .write
      case .readWrite: .readwrite
      }
    let request = Etcdserverpb.AuthRoleGrantPermissionRequest(
      name: role,
      perm: Authpb.Permission(
        permType: kind,
        key: permission.range.start,
        rangeEnd: permission.range.end
      )
    )
    _ = try await call("Auth/RoleGrantPermission", .write, AuthClient.roleGrantPermission, request)
  }

  /// Revokes a role's permission for exactly this range. Throws `permissionNotGranted` if there is none.
  public func revoke(_ range: KeyRange, from role: String) async throws(ClientError) {
    let request = Etcdserverpb.AuthRoleRevokePermissionRequest(
      role: role,
      key: range.start,
      rangeEnd: range.end
    )
    _ = try await call(
      "Auth/RoleRevokePermission",
      .write,
      AuthClient.roleRevokePermission,
      request
    )
  }
}
