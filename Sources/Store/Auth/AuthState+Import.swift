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
    let revision: UInt64 = max(revision, Self.firstRevision)
    try self.init(
      users: users.map { AuthUser($0, credentialRevision: revision) }
        .sorted { $0.name.lexicographicallyPrecedes($1.name) },
      roles: roles.map(AuthRole.init).sorted { $0.name.lexicographicallyPrecedes($1.name) }
    )
    self.isEnabled = isEnabled
    self.revision = revision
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
