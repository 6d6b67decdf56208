/// The authentication state with the permissions of its users, which are computed when first needed.
/// Confined to one thread.
package struct AccessChecker {
  package private(set) var state: AuthState
  /// By user name. Only users of `state` are in it, so it is bounded by their number.
  private var cache: [AuthName: UserAccess] = [:]

  package init(_ state: AuthState) {
    self.state = state
  }

  /// Replaces the state with any other one. Returns whether permissions that it has returned may no longer hold: such a user or one
  /// of its roles has changed, or authentication was enabled or disabled. A user is reported once, until it is asked for again.
  @discardableResult
  package mutating func update(_ new: AuthState) -> Bool {
    let old: AuthState = state
    state = new
    guard new.isEnabled == old.isEnabled, new.disableRevision == old.disableRevision else {
      cache.removeAll()
      return true
    }
    let countBefore: Int = cache.count
    if countBefore > 0 {
      for name in old.users(affectedBy: new) { cache[name] = nil }
    }
    return cache.count < countBefore
  }

  /// The permissions of a caller. Throws `.userEmpty` for a caller without a name, `.oldRevision` when
  /// users or roles have changed since the caller was authenticated, `.permissionDenied` when there is
  /// no such user.
  package mutating func access(of caller: AuthInfo) throws(AuthError) -> UserAccess {
    if caller.name.isEmpty { throw .userEmpty }
    if caller.revision != state.revision { throw .oldRevision }
    return try access(ofUser: caller.name)
  }

  /// The permissions of a caller for requests that do not concern keys. Later changes of users and
  /// roles do not matter here; otherwise consecutive changes by one administrator would make each other
  /// fail. Throws `.oldRevision` for a caller who was authenticated before the user got the present
  /// password, or before authentication was last turned off.
  package mutating func managementAccess(of caller: AuthInfo) throws(AuthError) -> UserAccess {
    let access = try access(ofUser: caller.name)
    guard let user = state.user(caller.name),
      caller.revision >= user.credentialRevision, caller.revision >= state.disableRevision
    else { throw .oldRevision }
    return access
  }

  /// The permissions of the user with this name. Throws `.userEmpty` or `.permissionDenied`.
  package mutating func access(ofUser name: AuthName) throws(AuthError) -> UserAccess {
    if name.isEmpty { throw .userEmpty }
    if let known = cache[name] { return known }
    guard let user = state.user(name) else { throw .permissionDenied }
    let access = UserAccess(user, in: state)
    cache[name] = access
    return access
  }

  /// Like `managementAccess`, for requests about users and roles: throws `.userNotFound` for a user who
  /// does not exist, whom a client certificate may name.
  package mutating func accountAccess(of caller: AuthInfo) throws(AuthError) -> UserAccess {
    if !caller.name.isEmpty, state.user(caller.name) == nil { throw .userNotFound }
    return try managementAccess(of: caller)
  }

  /// Throws `.permissionDenied` or the errors of `accountAccess`, unless the user has the role `root`.
  package mutating func requireRoot(_ caller: AuthInfo) throws(AuthError) {
    guard try accountAccess(of: caller).isRoot else { throw .permissionDenied }
  }
}
