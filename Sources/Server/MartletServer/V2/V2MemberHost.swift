import MartletAuth
import MartletBase
import MartletConfiguration
import MartletLease
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletReplica
import MartletServices
import MartletStorage
import MartletThreads
import MartletV2Keys
import Synchronization

/// Gives the v2 API access to the member without gRPC calls.
struct V2MemberHost: V2Host {
  private let member: MemberContext
  private let reads: DirectReads
  private let history: V2History
  let startTime = SystemTime.wallNanoseconds

  init(member: MemberContext, layout: KeyLayout) {
    self.member = member
    history = V2History(member, layout: layout)
    reads = DirectReads(member)
  }

  var clusterID: UInt64 { member.local.clusterID.rawValue }
  var memberID: UInt64 { member.memberID.rawValue }
  var leaderID: UInt64 { member.status.current.leader.rawValue }
  var leaderChanges: AsyncStream<Void> { member.status.leaderChanges }

  var isStopping: Bool { member.local.isStopping }

  var isUnderRepair: Bool { member.status.integrity.isUntrusted }

  var isLagging: Bool { member.status.progress.isLagging }

  var raftPosition: (index: UInt64, term: UInt64) {
    let status = member.status.current
    return (status.applied.rawValue, status.term.rawValue)
  }

  var members: [V2Member] {
    member.status.memberList.members.map {
      V2Member(id: $0.id.rawValue, name: $0.name, peerURLs: $0.peerURLs, clientURLs: $0.clientURLs)
    }
  }

  func isRemoved(_ member: UInt64) -> Bool {
    self.member.status.memberList.isRemoved(MemberID(member))
  }

  func read(_ request: Etcdserverpb.RangeRequest) -> Etcdserverpb.RangeResponse? {
    reads.range(request)
  }

  func read(_ request: Etcdserverpb.TxnRequest) -> Etcdserverpb.TxnResponse? {
    reads.transaction(request)
  }

  func waitUntilUpToDate() async -> Bool {
    guard member.status.hasLeader, !isLagging else { return false }
    return await member.local.waitUntilUpToDate()
  }

  var memory: MemoryPlan { member.settings.memory }
  var freeMemoryBytes: Int { member.memory.freeBytes ?? .max }
  var leaseCount: Int { member.leases.count }
  func hasLease(_ id: Int64) -> Bool { member.leases.stored(LeaseID(id)) != nil }

  var hasExcessHistory: Bool { history.isExcessive }
  func limitHistory() async { await history.limit() }
  func compactHistory(at revision: Int64) async -> Bool { await history.compact(at: revision) }
  func resumptionIndex(from first: Int64) -> Int64? { history.resumptionIndex(from: first) }

  var leaderUptime: Int64 {
    guard member.status.hasLeader else { return 0 }
    return Int64(clamping: MonotonicTime.now.nanoseconds(since: member.status.leaderSince))
  }

  var followers: [V2Follower] {
    member.local.peers.traffic.map { peer, traffic in
      let times = traffic.roundTrips.withLock { $0 }
      // Round trips beyond the last bound count as twice that bound.
      let bounds = times.bounds + [(times.bounds.last ?? 0) * 2]
      let count = times.count
      return V2Follower(
        id: peer.rawValue,
        successes: Int(count),
        failures: traffic.sendFailures.load(ordering: .relaxed),
        latencies: zip(bounds, times.counts).map { ($0 * 1000, Int($1)) },
        averageMilliseconds: count == 0 ? 0 : times.sum * 1000 / Double(count)
      )
    }
  }

  // MARK: Users

  var isAuthEnabled: Bool { member.auth.stamp.isEnabled }
  var authRevision: UInt64 { member.auth.revision }
  var authStamp: UInt64 { member.auth.stamp.rawValue }
  func observeAuth(_ observer: @escaping @Sendable () -> Void) { member.auth.observe(observer) }
  var protectsCredentials: Bool { member.settings.managed != nil }

  var users: [V2User] { member.auth.current.users.map(Self.user) }
  var roles: [V2Role] { member.auth.current.roles.map(Self.role) }

  func user(named name: String) -> V2User? {
    member.auth.current.user(AuthName(name.utf8)).map(Self.user)
  }

  func role(named name: String) -> V2Role? {
    member.auth.current.role(AuthName(name.utf8)).map(Self.role)
  }

  func rights(ofUser name: String, authenticatedAt revision: UInt64) -> V2Rights? {
    let state = member.auth.current
    guard let user = state.user(AuthName(name.utf8)), user.credentialRevision <= revision else {
      return nil
    }
    if user.isRoot { return .all }
    let roles: [AuthRole] = user.roles.compactMap { state.role($0) }
    return .some(roles.flatMap { $0.permissions.map(Self.permission) })
  }

  func rights(ofRole name: String) -> V2Rights? {
    member.auth.current.role(AuthName(name.utf8)).map {
      .some($0.permissions.map(Self.permission))
    }
  }

  private static func user(_ user: AuthUser) -> V2User {
    V2User(name: text(user.name), roles: user.roles.map(text))
  }

  private static func role(_ role: AuthRole) -> V2Role {
    V2Role(name: text(role.name), permissions: role.permissions.map(permission))
  }

  private static func text(_ name: AuthName) -> String { String(decoding: name, as: UTF8.self) }

  private static func permission(_ permission: Permission) -> V2Rights.Permission {
    V2Rights.Permission(
      key: permission.key,
      rangeEnd: permission.rangeEnd,
      reads: permission.kind.allowsReading,
      writes: permission.kind.allowsWriting
    )
  }
}
