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
    self.init()
    isEnabled = table.isEnabled
    revision = table.revision
    disableRevision = table.disableRevision
    for stored in table.users {
      guard let user = stored.user else { throw .malformed }
      users.append(AuthUser(user, credentialRevision: stored.credentialRevision))
    }
    for role in table.roles { roles.append(try AuthRole(role)) }
    guard Self.isSorted(users.map(\.name)), Self.isSorted(roles.map(\.name)), revision > 0 else {
      throw .malformed
    }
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
    roles = message.roles.map { AuthName($0.utf8) }
    self.credentialRevision = credentialRevision
  }
}

extension AuthRole {
  init(_ message: Authpb.Role) throws(DecodeError) {
    name = message.name
    permissions = []
    for permission in message.keyPermission {
      do throws(AuthError) {
        permissions.append(try Permission(permission))
      } catch {
        throw .malformed
      }
    }
  }
}
