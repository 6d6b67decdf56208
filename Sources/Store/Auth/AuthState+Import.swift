import MartletBase
package import MartletProto

extension AuthState {
  /// Creates the state from another store's data: users with their bcrypt hashes, roles, and whether
  /// permissions are checked. All tokens that were issued before become invalid. Throws `malformed` for
  /// a name that is empty or occurs twice, or a permission of an unknown kind.
  package init(
    importing users: [Authpb.User],
    roles: [Authpb.Role],
    isEnabled: Bool,
    revision: UInt64
  ) throws(DecodeError) {
    self.init()
    self.isEnabled = isEnabled
    self.revision = max(revision, Self.firstRevision)
    for message in users {
      var user = AuthUser(message, credentialRevision: self.revision)
      user.roles = Set(user.roles).sorted { $0.lexicographicallyPrecedes($1) }
      self.users.append(user)
    }
    for role in roles { self.roles.append(try AuthRole(role)) }
    self.users.sort { $0.name.lexicographicallyPrecedes($1.name) }
    self.roles.sort { $0.name.lexicographicallyPrecedes($1.name) }
    // Decoding checks the state here, so that an import which could not be read at the first start
    // fails now.
    self = try AuthState(decoding: encoded())
    guard !self.users.contains(where: \.name.isEmpty), !self.roles.contains(where: \.name.isEmpty)
    else { throw .malformed }
  }

  /// The name that a user or role of etcd gets. Requests can name only text, so if `name` is not UTF-8, its bytes
  /// above ASCII are percent-encoded.
  package static func importedName(_ name: AuthName) -> AuthName {
    guard String(validating: name, as: UTF8.self) == nil else { return name }
    return Array(PercentCoding.encode(name) { $0 < 0x80 }.utf8)
  }
}
