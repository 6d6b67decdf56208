import MartletInternalProto
package import MartletProto

// The durable form, `martletpb.AuthTable`.
extension AuthState {
  package func encoded() -> [UInt8] {
    Martletpb.AuthTable(
      isEnabled: isEnabled,
      revision: revision,
      disableRevision: disableRevision,
      users: users.map { .init(user: Authpb.User($0), credentialRevision: $0.credentialRevision) },
      roles: roles.map { Authpb.Role($0) }
    ).encoded()
  }

  /// Reads what `encoded` wrote.
  package init(decoding bytes: [UInt8]) throws(DecodeError) {
    // A stored state must open whatever its size.
    let arena = Arena(bytesMax: .max)
    defer { withExtendedLifetime(arena) {} }
    let table = try bytes.withUnsafeBufferPointer { bytes throws(DecodeError) in
      Martletpb.AuthTable(try .init(decoding: UnsafeRawBufferPointer(bytes), in: arena))
    }
    var users: [AuthUser] = []
    for stored in table.users {
      guard let user = stored.user else { throw .malformed }
      users.append(AuthUser(user, credentialRevision: stored.credentialRevision))
    }
    guard table.revision > 0 else { throw .malformed }
    try self.init(users: users, roles: table.roles.map(AuthRole.init))
    isEnabled = table.isEnabled
    revision = table.revision
    disableRevision = table.disableRevision
  }

  /// Throws `malformed` unless both lists are sorted by name.
  init(users: [AuthUser], roles: [AuthRole]) throws(DecodeError) {
    guard Self.isSorted(users.map(\.name)), Self.isSorted(roles.map(\.name)) else {
      throw .malformed
    }
    self.init()
    self.users = ChunkedArray(users)
    self.roles = ChunkedArray(roles)
    grants = ChunkedArray(
      users.flatMap { user in user.roles.map { RoleGrant(role: $0, user: user.name) } }.sorted()
    )
    for user in users { memoryBytes += Self.entryBytes(user.name, user.passwordHash) }
    for grant in grants { memoryBytes += Self.entryBytes(grant.role) }
    for role in roles { memoryBytes += role.memoryBytes }
  }

  static func isSorted(_ names: [AuthName]) -> Bool {
    zip(names, names.dropFirst()).allSatisfy { $0.lexicographicallyPrecedes($1) }
  }
}

extension Authpb.User {
  package init(_ user: AuthUser) {
    self.init()
    name = user.name
    password = user.passwordHash
    roles = user.roles.map { String(decoding: $0, as: UTF8.self) }
    if user.hasNoPassword { options = Authpb.UserAddOptions(noPassword: true) }
  }
}

extension Authpb.Role {
  package init(_ role: AuthRole) {
    self.init()
    name = role.name
    keyPermission = role.permissions.map { Authpb.Permission($0) }
  }
}

extension AuthUser {
  init(_ message: Authpb.User, credentialRevision: UInt64) {
    name = message.name
    passwordHash = message.password
    hasNoPassword = message.options?.noPassword ?? false
    roles = Set(message.roles.map { AuthName($0.utf8) }).sorted { $0.lexicographicallyPrecedes($1) }
    self.credentialRevision = credentialRevision
  }
}

extension AuthRole {
  init(_ message: Authpb.Role) throws(DecodeError) {
    name = message.name
    var listed: [Permission] = []
    for permission in message.keyPermission {
      do throws(AuthError) {
        listed.append(try Permission(permission))
      } catch {
        throw .malformed
      }
    }
    // The sort is stable, so it changes nothing in a role that etcd or a member has written.
    permissions = ChunkedArray(listed.sorted { $0.key.lexicographicallyPrecedes($1.key) })
  }
}
