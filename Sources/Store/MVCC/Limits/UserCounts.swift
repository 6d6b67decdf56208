/// The users who share a limit: those of a role, or a single one.
package struct UserGroup: Sendable {
  fileprivate let role: [UInt8]?
  fileprivate let users: [UserKey]

  package init(_ user: UserKey) {
    role = nil
    users = [user]
  }

  package init(role: [UInt8], users: [UserKey]) {
    self.role = role
    self.users = users
  }
}

/// Counts the leases or the watches of each user. Once the sum of a large role has been asked for, it is kept current, so that a
/// request does not visit all users of that role.
package struct UserCounts: Sendable {
  private struct Sum {
    let users: [UserKey]
    var count: Int
  }

  /// The counts of up to this many users are added each time.
  private static let smallGroupCountMax: Int = 16

  /// Of the users who have any. The dictionaries are for look-ups only, because their order differs from process to process.
  private var counts: [UserKey: Int] = [:]
  private var sumsByRole: [[UInt8]: Sum] = [:]
  /// The keys of `sumsByRole` whose sums include a user.
  private var rolesByUser: [UserKey: [[UInt8]]] = [:]

  package init() {}

  /// `change` may be negative. A count does not fall below zero.
  package mutating func add(_ change: Int, to user: UserKey) {
    let old: Int = counts[user, default: 0]
    let new: Int = max(0, old + change)
    counts[user] = new == 0 ? nil : new
    for role in rolesByUser[user] ?? [] { sumsByRole[role]?.count += new - old }
  }

  package mutating func sum(of group: UserGroup) -> Int {
    guard let role = group.role, group.users.count > Self.smallGroupCountMax else {
      return sum(of: group.users)
    }
    if let known = sumsByRole[role], known.users == group.users { return known.count }
    for user in sumsByRole.removeValue(forKey: role)?.users ?? [] {
      rolesByUser[user]?.removeAll { $0 == role }
      if rolesByUser[user]?.isEmpty == true { rolesByUser[user] = nil }
    }
    // Only roles with a limit are asked for, so some of these have lost theirs.
    if sumsByRole.count >= LimitTable.countMax {
      sumsByRole = [:]
      rolesByUser = [:]
    }
    let count: Int = sum(of: group.users)
    sumsByRole[role] = Sum(users: group.users, count: count)
    for user in group.users { rolesByUser[user, default: []].append(role) }
    return count
  }

  private func sum(of users: [UserKey]) -> Int {
    users.reduce(0) { $0 + counts[$1, default: 0] }
  }
}
