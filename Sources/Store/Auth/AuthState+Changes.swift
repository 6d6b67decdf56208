package import MartletProto

// The changes of users and roles that log entries make. Each function changes the state and its
// revision, or throws and changes nothing. Granting a role that the user already has is neither an
// error nor a change.
extension AuthState {
  // MARK: Users

  /// Adds a user. `passwordHash` is the bcrypt hash of the password.
  package mutating func addUser(
    _ name: AuthName,
    passwordHash: [UInt8],
    hasNoPassword: Bool
  ) throws(AuthError) {
    if name.isEmpty { throw .userEmpty }
    let place = place(ofUser: name)
    if place.found != nil { throw .userAlreadyExists }
    revision += 1
    let user = AuthUser(
      name: name,
      passwordHash: hasNoPassword ? [] : passwordHash,
      hasNoPassword: hasNoPassword,
      roles: [],
      credentialRevision: revision
    )
    users.insert(user, at: place.insertion)
    memoryBytes += Self.entryBytes(name, user.passwordHash)
  }

  package mutating func deleteUser(_ name: AuthName) throws(AuthError) {
    if isEnabled && name == Self.root { throw .invalidManagement }
    let index = try userIndex(name)
    let user: AuthUser = users.remove(at: index)
    for role in user.roles { forget(RoleGrant(role: role, user: name)) }
    memoryBytes -= Self.entryBytes(name, user.passwordHash)
    revision += 1
  }

  /// Gives a user another password. A user without a password remains without one.
  package mutating func changePassword(
    _ name: AuthName,
    passwordHash: [UInt8]
  ) throws(AuthError) {
    let index = try userIndex(name)
    revision += 1
    if !users[index].hasNoPassword {
      memoryBytes += passwordHash.count - users[index].passwordHash.count
      users[index].passwordHash = passwordHash
    }
    users[index].credentialRevision = revision
  }

  /// Gives a role to a user. The role `root` may be given without having been added.
  package mutating func grantRole(_ role: AuthName, to name: AuthName) throws(AuthError) {
    let index = try userIndex(name)
    if role != Self.root { _ = try roleIndex(role) }
    let place = users[index].place(ofRole: role)
    guard place.found == nil else { return }
    users[index].roles.insert(role, at: place.insertion)
    let grant = RoleGrant(role: role, user: users[index].name)
    grants.insert(grant, at: grants.countLeading { $0 < grant })
    memoryBytes += Self.entryBytes(role)
    revision += 1
  }

  package mutating func revokeRole(_ role: AuthName, from name: AuthName) throws(AuthError) {
    if isEnabled && name == Self.root && role == Self.root { throw .invalidManagement }
    try take(role, from: name)
    revision += 1
  }

  private mutating func take(_ role: AuthName, from name: AuthName) throws(AuthError) {
    let index = try userIndex(name)
    guard let held = users[index].place(ofRole: role).found else { throw .roleNotGranted }
    users[index].roles.remove(at: held)
    forget(RoleGrant(role: role, user: name))
  }

  private mutating func forget(_ grant: RoleGrant) {
    let removed: RoleGrant = grants.remove(at: grants.countLeading { $0 < grant })
    precondition(removed == grant, "a user's role is not in the index")
    memoryBytes -= Self.entryBytes(grant.role)
  }

  /// Sets the revisions that are not known of an etcd's data to the present one, so that they are equal on all
  /// members. Tokens that were given before the last change of users and roles become invalid.
  package mutating func levelRevisions() {
    for user in users.indices { users[user].credentialRevision = revision }
    disableRevision = revision
  }

  // MARK: Roles

  package mutating func addRole(_ name: AuthName) throws(AuthError) {
    if name.isEmpty { throw .roleEmpty }
    let place = place(ofRole: name)
    if place.found != nil { throw .roleAlreadyExists }
    roles.insert(AuthRole(name: name, permissions: []), at: place.insertion)
    memoryBytes += Self.entryBytes(name)
    revision += 1
  }

  /// Deletes a role and takes it from everybody who has it.
  package mutating func deleteRole(_ name: AuthName) throws(AuthError) {
    if isEnabled && name == Self.root { throw .invalidManagement }
    let index = try roleIndex(name)
    memoryBytes -= roles.remove(at: index).memoryBytes
    for user in users(withRole: name) { try take(name, from: user) }
    revision += 1
  }

  /// Adds a permission to a role, or changes the kind of the one that it has on the same keys.
  package mutating func grant(_ permission: Permission, to name: AuthName) throws(AuthError) {
    guard permission.isValid else { throw .invalidManagement }
    let index = try roleIndex(name)
    let same: Int? = roles[index].indices(ofKey: permission.key, rangeEnd: permission.rangeEnd)
      .first
    put(permission, inRole: index, updating: same)
  }

  /// Changes the kind of the role's permission at `place`, or inserts a new one if that is nil.
  private mutating func put(_ permission: Permission, inRole index: Int, updating place: Int?) {
    if let place {
      roles[index].permissions[place].kind = permission.kind
    } else {
      let end: Int = roles[index].indices(ofKey: permission.key).upperBound
      roles[index].permissions.insert(permission, at: end)
      memoryBytes += Self.entryBytes(permission.key, permission.rangeEnd)
    }
    revision += 1
  }

  /// Removes one permission. Members of all releases must agree on that, so a role from etcd that has duplicates needs
  /// one entry for each.
  package mutating func revoke(
    key: [UInt8],
    rangeEnd: [UInt8],
    from name: AuthName
  ) throws(AuthError) {
    let index = try roleIndex(name)
    let held: Int? = roles[index].indices(ofKey: key, rangeEnd: rangeEnd).first
    guard let held else { throw .permissionNotGranted }
    removePermission(at: held, inRole: index)
    revision += 1
  }

  private mutating func removePermission(at place: Int, inRole index: Int) {
    let removed: Permission = roles[index].permissions.remove(at: place)
    memoryBytes -= Self.entryBytes(removed.key, removed.rangeEnd)
  }

  /// Grants a permission as etcd does, for entries of its log: the range is not checked, and only the first permission
  /// with the same key is considered for an update, so that a role can get duplicates.
  package mutating func grantAsEtcd(_ permission: Permission, to name: AuthName) throws(AuthError) {
    let index = try roleIndex(name)
    let first: Int? = roles[index].indices(ofKey: permission.key).first
    let same: Int? = first.flatMap {
      roles[index].permissions[$0].rangeEnd == permission.rangeEnd ? $0 : nil
    }
    put(permission, inRole: index, updating: same)
  }

  /// Revokes a permission as etcd does, for entries of its log: its duplicates are removed too.
  package mutating func revokeAsEtcd(
    key: [UInt8],
    rangeEnd: [UInt8],
    from name: AuthName
  ) throws(AuthError) {
    try revoke(key: key, rangeEnd: rangeEnd, from: name)
    let index = try roleIndex(name)
    for place in roles[index].indices(ofKey: key, rangeEnd: rangeEnd).reversed() {
      removePermission(at: place, inRole: index)
    }
  }

  private func userIndex(_ name: AuthName) throws(AuthError) -> Int {
    guard let index = place(ofUser: name).found else { throw .userNotFound }
    return index
  }

  private func roleIndex(_ name: AuthName) throws(AuthError) -> Int {
    guard let index = place(ofRole: name).found else { throw .roleNotFound }
    return index
  }
}

extension Permission {
  /// Whether the permission covers any key.
  package var isValid: Bool {
    if key.isEmpty { return false }
    return rangeEnd.isEmpty || rangeEnd == [0] || key.lexicographicallyPrecedes(rangeEnd)
  }

  /// Reads a permission of a request. Throws `.invalidManagement` for an unknown kind.
  package init(_ message: Authpb.Permission) throws(AuthError) {
    guard let kind = UInt8(exactly: message.permType.rawValue).flatMap(Kind.init(rawValue:)) else {
      throw .invalidManagement
    }
    self.init(kind, key: message.key, rangeEnd: message.rangeEnd)
  }
}

extension Authpb.Permission {
  package init(_ permission: Permission) {
    self.init()
    permType = Authpb.Permission.Kind(rawValue: Int32(permission.kind.rawValue))
    key = permission.key
    rangeEnd = permission.rangeEnd
  }
}
