package import MartletBase
package import MartletProto

/// The member state that the v2 API reads directly, without an RPC. May be used from any thread.
package protocol V2Host: Sendable {
  var clusterID: UInt64 { get }
  var memberID: UInt64 { get }
  /// 0 when none is known.
  var leaderID: UInt64 { get }
  /// Yields at once, and after a leader was elected or lost.
  var leaderChanges: AsyncStream<Void> { get }
  /// Whether the member is stopping, so that pending watches must be ended.
  var isStopping: Bool { get }
  /// Whether the member is damaged or being repaired, and serves no data.
  var isUnderRepair: Bool { get }
  /// Whether the member sends its clients to others, because it does not keep up.
  var isLagging: Bool { get }
  /// This member's applied index and term.
  var raftPosition: (index: UInt64, term: UInt64) { get }
  /// In ascending order of ID.
  var members: [V2Member] { get }
  /// Whether the member was permanently removed from the cluster.
  func isRemoved(_ member: UInt64) -> Bool

  /// Serves short reads synchronously on the calling thread. Nil when the KV service must be called
  /// instead.
  func read(_ request: Etcdserverpb.RangeRequest) -> Etcdserverpb.RangeResponse?
  func read(_ request: Etcdserverpb.TxnRequest) -> Etcdserverpb.TxnResponse?

  /// Suspends until this member has applied all acknowledged writes. Returns false when it cannot confirm that.
  func waitUntilUpToDate() async -> Bool
  var memory: MemoryPlan { get }
  /// The memory that the process can still allocate; `Int.max` if that is unknown.
  var freeMemoryBytes: Int { get }
  var leaseCount: Int { get }
  func hasLease(_ id: Int64) -> Bool

  /// Whether the history of v2 keys exceeds its limit, so that `limitHistory` has work to do.
  var hasExcessHistory: Bool { get }
  /// Compacts the oldest history of v2 keys if it exceeds its limit. The history of other keys is not affected.
  func limitHistory() async
  /// Compacts the history of v2 keys at a revision, to which the store advances if it is a future one. Returns whether
  /// the compaction was applied in time.
  func compactHistory(at revision: Int64) async -> Bool
  /// The store's compacted revision, if it is after `first` and no v2 key has changed in between. A watcher that continues
  /// from there misses nothing. It may visit all v2 keys, so it is not for event loops.
  func resumptionIndex(from first: Int64) -> Int64?

  /// When the member was started, in nanoseconds since 1970.
  var startTime: Int64 { get }
  /// For how long the leader has been known, in nanoseconds; 0 without one.
  var leaderUptime: Int64 { get }
  /// The leader's statistics of its connections to the other members.
  var followers: [V2Follower] { get }

  /// Whether requests must be authenticated.
  var isAuthEnabled: Bool { get }
  /// Changes with users, roles and passwords.
  var authRevision: UInt64 { get }
  /// Changes with `authRevision` and `isAuthEnabled`, and is cheaper to read.
  var authStamp: UInt64 { get }
  /// Calls `observer`, which must not block, after each change of `authStamp`.
  func observeAuth(_ observer: @escaping @Sendable () -> Void)
  /// Whether changes of users and roles need a client certificate while authentication is off.
  var protectsCredentials: Bool { get }
  /// Sorted by name.
  var users: [V2User] { get }
  /// Sorted by name.
  var roles: [V2Role] { get }
  func user(named name: String) -> V2User?
  func role(named name: String) -> V2Role?
  /// Nil when there is no such user, or the user's password is newer than the auth revision `revision`.
  func rights(ofUser name: String, authenticatedAt revision: UInt64) -> V2Rights?
  /// Nil when there is no such role.
  func rights(ofRole name: String) -> V2Rights?
}

/// A row of the member list.
package struct V2Member: Sendable {
  package var id: UInt64
  package var name: String
  package var peerURLs: [String]
  package var clientURLs: [String]

  package init(id: UInt64, name: String, peerURLs: [String], clientURLs: [String]) {
    self.id = id
    self.name = name
    self.peerURLs = peerURLs
    self.clientURLs = clientURLs
  }
}

package struct V2User: Sendable {
  package var name: String
  /// Sorted.
  package var roles: [String]

  package init(name: String, roles: [String]) {
    self.name = name
    self.roles = roles
  }
}

package struct V2Role: Sendable {
  package var name: String
  package var permissions: [V2Rights.Permission]

  package init(name: String, permissions: [V2Rights.Permission]) {
    self.name = name
    self.permissions = permissions
  }
}

/// The leader's statistics of its connection to another member.
package struct V2Follower: Sendable {
  package var id: UInt64
  package var successes: Int
  package var failures: Int
  /// A histogram of round-trip times, with ascending upper bounds in milliseconds.
  package var latencies: [(milliseconds: Double, count: Int)]
  /// The mean of all round trips.
  package var averageMilliseconds: Double

  package init(
    id: UInt64,
    successes: Int,
    failures: Int,
    latencies: [(milliseconds: Double, count: Int)],
    averageMilliseconds: Double
  ) {
    self.id = id
    self.successes = successes
    self.failures = failures
    self.latencies = latencies
    self.averageMilliseconds = averageMilliseconds
  }
}

/// The permissions of a user or role for keys of the v3 store.
package enum V2Rights: Sendable {
  case all
  case some([Permission])

  package struct Permission: Sendable {
    package var key: [UInt8]
    /// As in v3: empty for `key` alone, `\0` for all keys from there on.
    package var rangeEnd: [UInt8]
    package var reads: Bool
    package var writes: Bool

    package init(key: [UInt8], rangeEnd: [UInt8], reads: Bool, writes: Bool) {
      self.key = key
      self.rangeEnd = rangeEnd
      self.reads = reads
      self.writes = writes
    }

    /// Whether all keys from `first` up to `end` are covered; with an empty `end`, `first` alone.
    func covers(_ first: [UInt8], upTo end: [UInt8]) -> Bool {
      if rangeEnd.isEmpty { return end.isEmpty && first == key }
      guard !first.lexicographicallyPrecedes(key) else { return false }
      if rangeEnd == [0] { return true }
      return end.isEmpty
        ? first.lexicographicallyPrecedes(rangeEnd) : !rangeEnd.lexicographicallyPrecedes(end)
    }
  }

  func permits(writing: Bool, _ first: [UInt8], upTo end: [UInt8] = []) -> Bool {
    switch self {
    case .all: true
    case .some(let permissions):
      permissions.contains { (writing ? $0.writes : $0.reads) && $0.covers(first, upTo: end) }
    }
  }
}
