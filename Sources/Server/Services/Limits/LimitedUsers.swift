import MartletAuth
import MartletMVCC
import MartletMember
import MartletProto
import MartletReplica

/// One event loop's view of the limits of users and roles: finds those of a request's user. Confined to that loop.
final class LimitedUsers {
  /// A limit and its account.
  struct Rule {
    let limit: Martletpb.Limit
    let account: LimitAccount
  }

  /// A user and the limits that apply to it, if any.
  final class User {
    let name: AuthName
    let rules: [Rule]
    /// The accounts that limit the bytes read.
    let readLimits: [RateLimit]

    fileprivate init(_ name: AuthName, _ rules: [Rule]) {
      self.name = name
      self.rules = rules
      readLimits = rules.filter { $0.limit.readRate > 0 }.map(\.account.bytesRead)
    }
  }

  /// Certificates can name any number of users while authentication is disabled.
  private static let cachedUsersMax: Int = 16_384

  private let limiter: Limiter
  private let limits: PublishedLimits
  private let auth: PublishedAuth
  /// The version of `limits` that the rest belongs to.
  @exclusivity(unchecked) private var version: Int = -1
  /// Whether any user or role has a limit.
  @exclusivity(unchecked) private var isAnyLimited: Bool = false
  /// Whether any limit has `readRate`, as of the last `refresh`.
  @exclusivity(unchecked) private(set) var limitsReads: Bool = false
  /// The version of the users and roles; nil while no role has a limit, so that they do not matter.
  @exclusivity(unchecked) private var stamp: PublishedAuth.Stamp?
  private var table = LimitTable()
  private var accounts: [String: LimitAccount] = [:]
  private var scopes = LimitScopes(LimitTable(), AuthState())
  /// In the order of their names. With a `stamp`, the users that were asked for; otherwise all that have a limit.
  @exclusivity(unchecked) private var users: ContiguousArray<User> = []
  /// The position that was found last. A connection's requests arrive together.
  @exclusivity(unchecked) private var lastFound: Int = 0

  init(_ limiter: Limiter, _ limits: PublishedLimits, _ auth: PublishedAuth) {
    self.limiter = limiter
    self.limits = limits
    self.auth = auth
  }

  @inline(__always)
  func refresh() {
    if limits.version != version { reload() }
  }

  /// Nil for a user without limits.
  @inline(__always)
  func find(_ name: UnsafeRawBufferPointer) -> User? {
    refresh()
    return isAnyLimited ? search(name) : nil
  }

  /// See `LimitScopes.users`.
  func users(of limit: Martletpb.Limit) -> UserGroup { scopes.users(of: limit) }

  private func search(_ name: UnsafeRawBufferPointer) -> User? {
    if let stamp, stamp != auth.stamp { forgetUsers() }
    var low: Int = 0
    var high: Int = users.count
    var middle: Int = lastFound
    while low < high {
      let order: Int = users[middle].name.withUnsafeBytes { compareKeys($0, name) }
      if order == 0 {
        lastFound = middle
        return users[middle].rules.isEmpty ? nil : users[middle]
      }
      if order < 0 { low = middle + 1 } else { high = middle }
      middle = (low + high) / 2
    }
    guard stamp != nil else { return nil }
    let user: User = resolve(AuthName(name))
    if users.count < Self.cachedUsersMax { users.insert(user, at: low) }
    return user.rules.isEmpty ? nil : user
  }

  private func resolve(_ name: AuthName) -> User {
    let rules: [Rule] = scopes.limits(ofUser: name).compactMap { limit in
      accounts[limit.label].map { Rule(limit: limit, account: $0) }
    }
    return User(name, rules)
  }

  private func reload() {
    version = limits.version
    (table, accounts) = limiter.current(limits)
    isAnyLimited = !accounts.isEmpty
    limitsReads = table.limits.contains { $0.readRate > 0 }
    forgetUsers()
  }

  private func forgetUsers() {
    lastFound = 0
    guard table.limits.last?.subject == .role else {
      stamp = nil
      scopes = LimitScopes(table, AuthState())
      users = ContiguousArray(table.limits.filter { $0.subject == .user }.map { resolve($0.name) })
      return
    }
    let (state, newest) = auth.stamped
    stamp = newest
    scopes = LimitScopes(table, state)
    users = []
  }
}
