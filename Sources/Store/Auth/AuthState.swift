/// The replicated state of authentication: users, roles, and whether permissions are checked.
///
/// Only log entries change it, so every member has the same state at the same entry. Everything in it
/// is sorted by name, byte by byte, which is also the order of lists in answers.
package struct AuthState: Sendable, Equatable {
  /// The user and the role that may do everything.
  package static let root = AuthName("root".utf8)
  package static let firstRevision: UInt64 = 1
  private static let entryOverheadBytes: Int = 64

  package internal(set) var isEnabled = false
  /// Grows with each change of users and roles, and when authentication is turned off. Turning
  /// authentication on does not raise it, since that changes nothing on which tokens depend.
  package internal(set) var revision = Self.firstRevision
  /// The revision at which authentication was last turned off: earlier tokens are invalid.
  package internal(set) var disableRevision: UInt64 = 0
  package internal(set) var users: ChunkedArray<AuthUser> = []
  package internal(set) var roles: ChunkedArray<AuthRole> = []
  /// The roles of all users, sorted: an index of `users`.
  var grants: ChunkedArray<RoleGrant> = []
  /// About how much memory the users, roles and permissions take.
  package internal(set) var memoryBytes: Int = 0

  package init() {}

  package func user(_ name: AuthName) -> AuthUser? {
    place(ofUser: name).found.map { users[$0] }
  }

  package func role(_ name: AuthName) -> AuthRole? {
    place(ofRole: name).found.map { roles[$0] }
  }

  /// The names of the users who have a role, sorted.
  package func users(withRole role: AuthName) -> [AuthName] {
    let start: Int = grants.countLeading { $0.role.lexicographicallyPrecedes(role) }
    return grants[start...].prefix { $0.role == role }.map(\.user)
  }

  /// Whether a token is still valid that was given to `name` at the revision `givenAt`: the user
  /// exists, with the password of `credentialRevision`, and authentication was not turned off since.
  package func honours(_ name: AuthName, credentialRevision: UInt64, givenAt: UInt64) -> Bool {
    isEnabled && givenAt >= disableRevision
      && user(name)?.credentialRevision == credentialRevision
  }

  /// Turns authentication on. Does nothing when it is on. Throws `.rootUserNotExist`, or
  /// `.rootRoleNotExist` when the user `root` does not have the role `root`.
  package mutating func enable() throws(AuthError) {
    guard !isEnabled else { return }
    guard let user = user(Self.root) else { throw .rootUserNotExist }
    guard user.isRoot else { throw .rootRoleNotExist }
    isEnabled = true
  }

  /// Turns authentication off. Does nothing when it is off.
  package mutating func disable() {
    guard isEnabled else { return }
    isEnabled = false
    revision += 1
    disableRevision = revision
  }

  /// The index of a user, if it exists, and the index at which it belongs.
  func place(ofUser name: AuthName) -> (found: Int?, insertion: Int) {
    let index: Int = users.countLeading { $0.name.lexicographicallyPrecedes(name) }
    return (index < users.count && users[index].name == name ? index : nil, index)
  }

  /// The index of a role, if it exists, and the index at which it belongs.
  func place(ofRole name: AuthName) -> (found: Int?, insertion: Int) {
    let index: Int = roles.countLeading { $0.name.lexicographicallyPrecedes(name) }
    return (index < roles.count && roles[index].name == name ? index : nil, index)
  }

  /// The memory of a user, a role, a grant or a permission with these names, keys or hashes.
  static func entryBytes(_ first: [UInt8], _ second: [UInt8] = []) -> Int {
    entryOverheadBytes + first.count + second.count
  }
}
