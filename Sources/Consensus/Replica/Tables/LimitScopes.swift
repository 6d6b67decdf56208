package import MartletAuth
package import MartletLease
package import MartletMVCC
package import MartletProto

/// Relates the limits of users and roles to the users to whom they apply, for one version of both tables. It caches what it is
/// asked for, so a change of the tables costs nothing for each user. Confined to one thread.
package struct LimitScopes {
  private let table: LimitTable
  private let auth: AuthState
  private var usersByRole: [AuthName: UserGroup] = [:]
  /// Only users of `auth` are in it.
  private var leaseLimitsByUser: [UserKey: [Martletpb.Limit]] = [:]

  package init(_ table: LimitTable, _ auth: AuthState) {
    self.table = table
    self.auth = auth
  }

  /// The user's own limit, and those of the user's roles. A request must fit all of them.
  package func limits(ofUser name: AuthName) -> [Martletpb.Limit] {
    table.limits(ofUser: name, roles: auth.user(name)?.roles ?? [])
  }

  /// The users whose leases and watches count towards the limit of a user or a role.
  package mutating func users(of limit: Martletpb.Limit) -> UserGroup {
    guard limit.subject == .role else { return UserGroup(UserKey(limit.name)) }
    if let known = usersByRole[limit.name] { return known }
    let keys: [UserKey] = auth.users(withRole: limit.name).map { UserKey($0) }
    let users = UserGroup(role: limit.name, users: keys)
    usersByRole[limit.name] = users
    return users
  }

  /// The limit that allows the user no further lease; nil if there is none.
  package mutating func exhaustedLimit(
    ofUser name: UnsafeRawBufferPointer,
    _ leases: LeaseRegistry
  ) -> Martletpb.Limit? {
    guard table.limitsLeases else { return nil }
    let key = UserKey(name)
    var limits: [Martletpb.Limit]? = leaseLimitsByUser[key]
    if limits == nil {
      limits = self.limits(ofUser: AuthName(name)).filter { $0.leases > 0 }
      if auth.user(AuthName(name)) != nil { leaseLimitsByUser[key] = limits }
    }
    return limits?.first { leases.count(ownedBy: users(of: $0)) >= $0.leases }
  }
}
