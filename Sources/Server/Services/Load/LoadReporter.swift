import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletMember
import MartletMembership
import MartletPeer
package import MartletProto
package import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads
import NIOCore
import Synchronization

/// Reports the load of this member, and sums it with that of its peers. Needs no quorum. Thread-safe.
package final class LoadReporter: Sendable {
  typealias Job = @Sendable () async -> Void

  /// How long a report waits for the peers.
  private static let timeout = Duration.seconds(1)
  private static let runningMax = 4
  private static let waitingMax = 64

  private let accountants = Mutex<[LoadAccountant]>([])
  private let jobs = AsyncStream.makeStream(
    of: Job.self,
    bufferingPolicy: .bufferingOldest(LoadReporter.waitingMax)
  )

  init() {}

  /// Starts to account for the requests of a loop. On its event loop, before the first request.
  func attach(to loop: RequestLoop) {
    let accountant = LoadAccountant(
      eventLoop: loop.eventLoop,
      slowNanoseconds: loop.shared.settings.slowRequestDuration.wholeNanoseconds
    )
    accountant.flushEvents = { [weak watches = loop.watches] in watches?.clientWatches.flush() }
    accountant.start(on: loop.calls)
    loop.calls.interceptors.add(accountant)
    accountants.withLock { $0.append(accountant) }
  }

  /// Queues the collection of a report. Returns the reason if it will not run.
  func submit(_ job: @escaping Job) -> RequestError? {
    switch jobs.continuation.yield(job) {
    case .enqueued: nil
    case .dropped: .tooManyRequests
    default: .serverStopped
    }
  }

  /// The background job.
  package func run() async {
    await withTaskGroup(of: Void.self) { group in
      var running = 0
      for await job in jobs.stream {
        if running == Self.runningMax { await group.next() } else { running += 1 }
        group.addTask(operation: job)
      }
    }
    accountants.withLock { $0 = [] }
  }

  // MARK: This member

  package func memberTop(
    _ request: Martletpb.TopRequest
  ) async throws(RPCStatus) -> Martletpb.TopResponse {
    let query = try LoadQuery(request)
    var ranking = LoadRanking()
    for share in await fromEachLoop({ $0.top(query) }) { ranking.add(share) }
    return ranking.response(order: query.order, limit: query.limit)
  }

  package func memberSlow(
    _ request: Martletpb.SlowRequest
  ) async throws(RPCStatus) -> Martletpb.SlowResponse {
    let limit = try LoadQuery.limit(request.limit)
    return Self.latest(await fromEachLoop { $0.slowRequests.response }, limit: limit)
  }

  private func fromEachLoop<Share: Sendable>(
    _ read: @escaping @Sendable (LoadAccountant) -> Share
  ) async -> [Share] {
    let futures = accountants.withLock { $0 }.map { accountant in
      accountant.eventLoop.submit { read(accountant) }
    }
    var shares: [Share] = []
    for future in futures {
      if let share = try? await future.get() { shares.append(share) }
    }
    return shares
  }

  private static func latest(
    _ shares: [Martletpb.SlowResponse],
    limit: Int
  ) -> Martletpb.SlowResponse {
    Martletpb.SlowResponse(
      calls: Array(shares.flatMap(\.calls).sorted { $0.time > $1.time }.prefix(limit)),
      thresholdNanoseconds: shares.first?.thresholdNanoseconds ?? 0
    )
  }

  // MARK: The cluster

  func clusterTop(
    _ request: Martletpb.TopRequest,
    _ shared: MemberContext
  ) async throws(RPCStatus) -> Martletpb.TopResponse {
    let query = try LoadQuery(request)
    // A source may be heavy in the sum without being among the first on any member.
    var unabridged: Martletpb.TopRequest = request
    unabridged.limit = Int64(LoadQuery.rowsMax)
    let all: Martletpb.TopRequest = unabridged
    var ranking = LoadRanking()
    if query.by == .user { ranking.add(Self.leasesByUser(shared)) }
    ranking.add(try await memberTop(all))
    let (shares, missing) = await Self.fromPeers(shared) { (peer, options) async throws(RPCError) in
      try await peer.memberTop(all, options: options)
    }
    for (_, share) in shares { ranking.add(share) }
    var response = ranking.response(order: query.order, limit: query.limit)
    response.total?.requestsError = 0
    response.header = shared.responseHeader
    response.missing = missing
    return response
  }

  /// All members have the same leases, so only the one that sums the shares adds them.
  private static func leasesByUser(_ shared: MemberContext) -> Martletpb.TopResponse {
    let rows: [Martletpb.LoadRow] = shared.auth.current.users.compactMap { user in
      let count: Int = shared.leases.count(ownedBy: UserGroup(UserKey(user.name)))
      return count > 0 ? Martletpb.LoadRow(name: user.name, leases: Int64(count)) : nil
    }
    return Martletpb.TopResponse(
      rows: rows,
      total: .init(leases: rows.reduce(0) { $0 + $1.leases })
    )
  }

  func clusterSlow(
    _ request: Martletpb.SlowRequest,
    _ shared: MemberContext
  ) async throws(RPCStatus) -> Martletpb.SlowResponse {
    let own = (shared.status.memberList[shared.memberID]?.name ?? "", try await memberSlow(request))
    let (shares, missing) = await Self.fromPeers(shared) { (peer, options) async throws(RPCError) in
      try await peer.memberSlow(request, options: options)
    }
    let named = ([own] + shares).map { name, share in
      var share = share
      for index in share.calls.indices { share.calls[index].member = name }
      return share
    }
    var response = Self.latest(named, limit: try LoadQuery.limit(request.limit))
    response.header = shared.responseHeader
    response.missing = missing
    return response
  }

  /// Asks all peers concurrently. Returns the responses with the members' names.
  static func fromPeers<Share: Sendable>(
    _ shared: MemberContext,
    timeout: Duration = LoadReporter.timeout,
    _ ask: @escaping @Sendable (PeerClient, CallOptions) async throws(RPCError) -> Share
  ) async -> (shares: [(String, Share)], missing: [Martletpb.MissingMember]) {
    // The members in a standby's list belong to the primary.
    guard shared.status.role.mayContactPeers else { return ([], []) }
    return await withTaskGroup(of: (Member, Result<Share, RPCError>).self) { group in
      for member in shared.status.memberList.members where member.id != shared.memberID {
        group.addTask {
          do throws(RPCError) {
            return (
              member, .success(try await shared.local.peers.call(member.id, timeout: timeout, ask))
            )
          } catch {
            return (member, .failure(error))
          }
        }
      }
      var shares: [(String, Share)] = []
      var missing: [Martletpb.MissingMember] = []
      for await (member, result) in group {
        switch result {
        case .success(let share): shares.append((member.name, share))
        case .failure(let error):
          missing.append(.init(id: member.id.rawValue, name: member.name, reason: reason(error)))
        }
      }
      return (shares, missing.sorted { ($0.name, $0.id) < ($1.name, $1.id) })
    }
  }

  private static func reason(_ error: RPCError) -> String {
    switch error.code {
    case .unimplemented: "its version is too old"
    default: error.fault.description
    }
  }
}
