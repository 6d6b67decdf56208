import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletMember
package import MartletProto
import MartletReplica
import MartletThreads
import Synchronization

/// The use of the limits on this member, which its event loops share. Thread-safe.
package final class Limiter: Sendable {
  /// One limit, with its use and this member's rejections.
  package struct Usage: Sendable {
    package var use: Martletpb.LimitUse
    package var rejections: [LimitResource: Int64]

    fileprivate init(_ use: Martletpb.LimitUse, rejections: [LimitResource: Int64]) {
      self.use = use
      self.use.rejections = rejections.values.reduce(0, +)
      self.rejections = rejections
    }
  }

  /// By the labels of their limits.
  private let accounts = Mutex<[String: LimitAccount]>([:])
  /// The open watches of all users, because a limit that is set later must count them.
  private let watches = Mutex(UserCounts())

  package init() {}

  /// The current limits, and the accounts of those of users and roles by their labels.
  func current(_ limits: PublishedLimits) -> (LimitTable, [String: LimitAccount]) {
    accounts.withLock { accounts in
      // Read under the lock, so that an older table never replaces a newer one.
      let table: LimitTable = limits.table
      var current: [String: LimitAccount] = [:]
      for limit in table.limits where limit.subject != .prefix {
        let label: String = limit.label
        let account: LimitAccount = accounts[label] ?? LimitAccount()
        account.configure(limit)
        current[label] = account
      }
      accounts = current
      return (table, current)
    }
  }

  /// Counts a watch, unless one of the groups of users has its most already. Returns the position of that group.
  @discardableResult
  func addWatch(of user: UserKey, within groups: [(users: UserGroup, countMax: Int64)] = []) -> Int?
  {
    watches.withLock { watches in
      let full: Int? = groups.firstIndex { watches.sum(of: $0.users) >= $0.countMax }
      if full == nil { watches.add(1, to: user) }
      return full
    }
  }

  func removeWatch(of user: UserKey) {
    watches.withLock { $0.add(-1, to: user) }
  }

  /// All limits, prefixes first.
  package func usage(at member: MemberContext) -> [Usage] {
    let now: UInt64 = MonotonicTime.now.nanoseconds
    let (table, accounts) = current(member.store.limits)
    var scopes = LimitScopes(table, member.auth.current)
    let ofUsers: [Usage] = table.limits.compactMap { limit in
      guard let account = accounts[limit.label] else { return nil }
      let users: UserGroup = scopes.users(of: limit)
      var use = Martletpb.LimitUse(limit: limit)
      use.rate = account.requests.rate(at: now)
      use.watches = watches.withLock { Int64($0.sum(of: users)) }
      use.readRate = account.bytesRead.use(at: now)
      use.writeRate = account.bytesWritten.use(at: now)
      use.leases = Int64(member.leases.count(ownedBy: users))
      return Usage(use, rejections: account.rejectionCounts)
    }
    return member.store.prefixUses().map(Self.usage) + ofUsers
  }

  /// This member's share of `Limits.ListLimits`.
  package func list(at member: MemberContext) -> Martletpb.ListLimitsResponse {
    Martletpb.ListLimitsResponse(limits: usage(at: member).map(\.use))
  }

  private static func usage(of prefix: PrefixUse) -> Usage {
    var use = Martletpb.LimitUse(limit: prefix.limit)
    use.bytes = Int64(prefix.used.bytes)
    use.keys = Int64(prefix.used.keys)
    use.historyBytes = Int64(prefix.historyBytes)
    return Usage(
      use,
      rejections: [.bytes: Int64(prefix.rejections.bytes), .keys: Int64(prefix.rejections.keys)]
    )
  }
}
