import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletInternalProto
import MartletMember
import MartletMembership
import MartletPeer
package import MartletProto
import MartletRPC
import MartletRPCServer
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

  private static let timeout: Duration = .nanoseconds(ClusterObservation.timeoutNanoseconds)
  private static let etcdSilenceMax: Duration = .seconds(3)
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

  /// The client certificates of a managed cluster that are still needed, the most urgent first.
  package func clientCertificates(now: Int64) async -> [Martletpb.CertificateNotice] {
    guard let keeper = shared.registrar?.keeper else { return [] }
    let local: [Martletpb.CertificateNotice] = shared.status.credentials.neededCertificates(
      uses: keeper.certificateUses,
      auth: shared.auth.current,
      now: now
    )
    guard local.contains(where: { ClientCertificateState($0, now: now).needsAction }) else {
      return local
    }
    // The client may be using a successor at another member by now.
    let response: Response? = await withCheckedContinuation { continuation in
      request { continuation.resume(returning: try? $0.get()) }
    }
    guard let confirmed = response?.authorities?.expiring else { return local }
    return confirmed + local.filter { ClientCertificateState($0, now: now) == .valid }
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

  private var awaitsSuccessor: Bool {
    let members: MemberTable = shared.status.memberList
    guard !members.removedIDs.isEmpty else { return false }
    let now: Int64 = SystemTime.wallNanoseconds / 1_000_000_000
    return members.learners.contains { !$0.isReadReplica }
      || shared.status.credentials.tokens.contains { token in
        let id = MemberID(token.id)
        return !token.isReadReplica && token.revoked == 0 && token.expires > now
          && members[id] == nil && !members.isRemoved(id)
      }
  }

  private func collect() async -> Response {
    var response: Response = await ClusterObservation(shared.local) { await self.observe($0) }
      .run(as: shared.status.role)
    response.header = shared.responseHeader
    response.isManaged = shared.settings.managed != nil
    response.awaitsSuccessor = awaitsSuccessor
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

  private func observe(_ member: Member) async -> Martletpb.ObservedMember {
    var observed = Martletpb.ObservedMember(listed: .init(member), isReachable: true)
    guard member.id != shared.memberID else {
      observed.report = await own.report()
      observed.version = Version.martlet
      return observed
    }
    let peers = shared.local.peers
    var fault: ConnectionFault?
    do throws(RPCError) {
      observed.report = try await peers.call(member.id, timeout: Self.timeout) {
        (peer, options) async throws(RPCError) in
        try await peer.report(Martletpb.MemberReportRequest(), options: options)
      }
    } catch {
      fault = error.fault
    }
    // A report proves nothing about Raft, and Raft's streams may outlast the port.
    observed.isReachable = fault?.kind != .silent && peers.connectedSince(member.id) != nil
    let etcdCall: ContinuousClock.Instant? = shared.local.etcdCalls.withLock { $0[member.id] }
    observed.runsEtcd =
      !observed.isReachable && etcdCall.map { .now - $0 < Self.etcdSilenceMax } == true
    let contact: PeerContact? = peers.contact(with: member.id)
    observed.version = contact?.release ?? ""
    observed.recentStarts = UInt64(contact?.recentStarts ?? 0)
    if !observed.isReachable, let contact, let since = contact.disconnectedSince {
      let time = MonotonicTime.now.nanoseconds(since: MonotonicTime(nanoseconds: since))
      observed.unreachableSeconds = Int64(time / 1_000_000_000)
      observed.wasNeverReached = !contact.wasEverConnected
      // The stream's failure also tells when the peer rejects this member.
      fault = contact.failure ?? fault
    }
    observed.failure = fault?.text(isManaged: shared.settings.managed != nil) ?? ""
    observed.failureKind = fault?.kind.rawValue ?? ""
    return observed
  }
}
