import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletMember
import MartletMembership
import MartletPeer
import MartletProto
import MartletRPC
import MartletReplica
import MartletThreads
import Synchronization

/// Collects the reports of all members. Needs no quorum. Thread-safe.
///
/// One collection runs at a time, and its result goes to all requests that are waiting when it ends.
package final class ClusterReporter: Sendable {
  typealias Response = Martletpb.ClusterReportResponse
  typealias Reply = @Sendable (Result<Response, RequestError>) -> Void

  private let own: MemberReporter
  /// Nil once `run` has ended.
  private let waiting = Mutex<[Reply]?>([])
  private let wakeUps = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  /// How long a collection waits for the peers, and for the confirmation of a quorum.
  private static let timeout = Duration.milliseconds(1500)
  private static let waitingMax = 1024

  private var shared: MemberContext { own.shared }

  package init(_ own: MemberReporter) {
    self.own = own
  }

  /// Calls `reply` once, on any thread, before `run` returns or at once.
  func request(_ reply: @escaping Reply) {
    let refusal = waiting.withLock { waiting -> RequestError? in
      guard let count = waiting?.count else { return .serverStopped }
      guard count < Self.waitingMax else { return .tooManyRequests }
      waiting?.append(reply)
      return nil
    }
    if let refusal { return reply(.failure(refusal)) }
    wakeUps.continuation.yield()
  }

  /// The background job.
  package func run() async {
    for await _ in wakeUps.stream where waiting.withLock({ $0?.isEmpty == false }) {
      let response = await collect()
      // Cancelled calls would make the peers appear to be down.
      if Task.isCancelled { break }
      for reply in waiting.withLock({ exchange(&$0, with: []) }) ?? [] { reply(.success(response)) }
    }
    for reply in waiting.withLock({ $0.take() }) ?? [] { reply(.failure(.serverStopped)) }
  }

  private func collect() async -> Response {
    let before = shared.status.current.leader
    async let hasQuorum = confirmQuorum()
    var response = Response(members: await observeAll())
    response.hasQuorum = await hasQuorum
    // Reports from before an election would contradict the quorum.
    if response.hasQuorum, shared.status.current.leader != before {
      response.members = await observeAll()
    }
    response.header = shared.responseHeader
    response.alarms = shared.status.alarms.alarms.map {
      Etcdserverpb.AlarmMember(memberID: $0.memberID.rawValue, alarm: $0.type)
    }
    response.featureLevel = shared.status.featureLevel.number
    let (table, isBackupPaused) = shared.status.settingState
    response.settings = table.entries.filter { !$0.value.isEmpty }.map(\.message)
    response.isBackupPaused = isBackupPaused
    response.isManaged = shared.settings.managed != nil
    response.isAuthEnabled = shared.auth.stamp.isEnabled
    if response.isManaged {
      response.authorities = shared.status.credentials.report(
        members: shared.status.memberList,
        observed: response.members,
        auth: shared.auth.current,
        now: SystemTime.wallNanoseconds / 1_000_000_000
      )
    }
    for index in response.members.indices { response.members[index].report?.certificateUses = [] }
    return response
  }

  /// Retries until the timeout, so that an election in progress does not count as a lost quorum.
  private func confirmQuorum() async -> Bool {
    guard !shared.status.isStandby else { return false }
    return await withTaskGroup(of: Bool.self) { [local = shared.local] group in
      group.addTask {
        while await local.linearizableReadFailure() != nil {
          guard await Task.pause(for: .milliseconds(50)) else { return false }
        }
        return !Task.isCancelled
      }
      group.addTask {
        _ = await Task.pause(for: Self.timeout)
        return false
      }
      defer { group.cancelAll() }
      return await group.next() ?? false
    }
  }

  private func observeAll() async -> [Martletpb.ObservedMember] {
    await withTaskGroup(of: Martletpb.ObservedMember.self) { group in
      for member in shared.status.memberList.members {
        group.addTask { await self.observe(member) }
      }
      var members: [Martletpb.ObservedMember] = []
      for await member in group { members.append(member) }
      return members.sorted { $0.listed?.member?.id ?? 0 < $1.listed?.member?.id ?? 0 }
    }
  }

  private func observe(_ member: Member) async -> Martletpb.ObservedMember {
    var observed = Martletpb.ObservedMember(listed: .init(member), isReachable: true)
    guard member.id != shared.memberID else {
      observed.report = await own.report()
      observed.version = Version.martlet
      return observed
    }
    let peers = shared.local.peers
    do throws(RPCError) {
      observed.report = try await peers.call(member.id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.report(Martletpb.MemberReportRequest(), options: options)
      }
    } catch {
      // Releases up to 0.2.0 do not have the method.
      if error.code != .unimplemented {
        let isSilent = error.code == .deadlineExceeded
        observed.failure = isSilent ? "no response" : error.status.message
        // Raft's messages may still get through, over the peer's own connections.
        observed.isReachable = !isSilent && peers.connectedSince(member.id) != nil
      }
    }
    guard let contact = peers.contact(with: member.id) else { return observed }
    observed.version = contact.release ?? ""
    if !observed.isReachable, let since = contact.disconnectedSince {
      let time = MonotonicTime.now.nanoseconds(since: MonotonicTime(nanoseconds: since))
      observed.unreachableSeconds = Int64(time / 1_000_000_000)
      observed.wasNeverReached = !contact.wasEverConnected
      // The stream's failure also tells when the peer rejects this member.
      observed.failure = contact.failure ?? observed.failure
    }
    return observed
  }
}
