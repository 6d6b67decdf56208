package import MartletBase
package import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
package import MartletRPCServer
package import MartletReplica
package import MartletTelemetry
import NIOCore
import Synchronization

/// The request loops of a member by number, for the threads that deliver responses to them.
/// Thread-safe.
package final class LoopTable: ReplicaResults {
  private let loops = Mutex<[RequestLoop]>([])

  /// The loops that `removeAll` has taken, until their services are removed.
  private let stopped = Mutex<[RequestLoop]>([])

  package let load = LoadReporter()
  package let limiter = Limiter()

  package init() {}

  /// Registers all services on every event loop of `server`. Call it once, before any request arrives.
  package func start(
    on server: RPCServer,
    _ shared: MemberContext,
    health: HealthStatus,
    waiting: WaitingCalls,
    reporter: ClusterReporter,
    settings: any MemberSettingSource,
    _ observations: CallObservationFactory
  ) async throws {
    let new = server.loops.enumerated().map {
      RequestLoop(number: $0, shared: shared, calls: $1, limiter: limiter)
    }
    loops.withLock { $0 = new }
    shared.auth.observe { [weak self] in
      for loop in self?.all ?? [] { loop.eventLoop.execute { loop.reviewAccess() } }
    }
    for loop in new {
      try await loop.eventLoop.submit {
        let calls = loop.calls
        calls.register(KVDispatcher(KeyValueService(loop: loop)))
        calls.register(LeaseDispatcher(LeaseKeepingService(loop: loop)))
        calls.register(WatchDispatcher(loop.makeWatches()))
        calls.register(ClusterDispatcher(ClusterMemberService(loop: loop)))
        calls.register(MembersDispatcher(MemberRoleService(loop: loop)))
        let accounts = AccountService(loop: loop)
        calls.register(AuthDispatcher(accounts))
        calls.register(PasswordsDispatcher(accounts))
        calls.register(PermissionsDispatcher(loop.permissionFeed))
        calls.register(MaintenanceDispatcher(StoreMaintenanceService(loop: loop)))
        calls.register(IntegrityDispatcher(ScrubService(loop: loop)))
        calls.register(MismatchesDispatcher(MismatchService(loop: loop)))
        calls.register(HistoryDispatcher(RevisionHistoryService(loop: loop)))
        calls.register(ReportsDispatcher(ReportService(loop: loop, reporter)))
        calls.register(LoadDispatcher(LoadReportService(loop: loop, self.load)))
        calls.register(LimitsDispatcher(LimitService(loop: loop, self.limiter)))
        calls.register(SettingsDispatcher(SettingService(loop: loop, settings)))
        let registrar = RegistrarService(loop: loop, reporter)
        calls.register(EnrollmentDispatcher(registrar))
        calls.register(CredentialsDispatcher(registrar))
        calls.register(StandbyDispatcher(StandbyControlService(loop: loop)))
        HealthResponder.register(on: calls, health)
        Reflection.register(on: calls)
        calls.register(LockDispatcher(QueueLockService(server, waiting, loop)))
        calls.register(ElectionDispatcher(QueueElectionService(server, waiting, loop)))
        self.load.attach(to: loop)
        calls.interceptors.add(loop.limits)
        loop.start(health)
        observations.observe(calls)
      }.get()
    }
  }

  /// Returns when no event loop uses the previous log any more.
  package func replaceAuditLog(with log: AuditLog?, in shared: MemberContext) async {
    shared.auditLog.withLock { $0 = log }
    for loop in all { try? await loop.eventLoop.submit { loop.useAuditLog() }.get() }
  }

  /// Forgets the loops, because the replica has stopped. Later responses are dropped.
  package func removeAll() {
    let taken = loops.withLock { exchange(&$0, with: []) }
    stopped.withLock { $0 += taken }
  }

  /// Lets the loops and their services be freed. Only after `removeAll`.
  package func removeServices() async {
    for loop in stopped.withLock({ exchange(&$0, with: []) }) {
      try? await loop.eventLoop.submit { loop.removeServices() }.get()
    }
  }

  private var all: [RequestLoop] { loops.withLock { $0 } }

  /// The sum of the call counters of all event loops.
  package func counters() async -> RPCCounters {
    var sum = RPCCounters()
    for loop in all {
      if let counters = try? await loop.eventLoop.submit({ loop.calls.counters }).get() {
        sum.add(counters)
      }
    }
    return sum
  }

  /// The memory that the client connections hold, and how many were closed for lack of it.
  func connectionMemory() async -> (bytes: Int, closedCount: Int) {
    var sum: (bytes: Int, closedCount: Int) = (0, 0)
    for loop in all {
      let own = try? await loop.eventLoop.submit {
        (loop.calls.connectionBytes, loop.calls.closedForMemory)
      }.get()
      sum = (sum.bytes + (own?.0 ?? 0), sum.closedCount + (own?.1 ?? 0))
    }
    return sum
  }

  /// Runs `body` on the event loop with this number, unless the loops are forgotten.
  @inline(__always)
  private func execute(on number: Int, _ body: @escaping @Sendable (RequestLoop) -> Void) {
    guard let loop = loops.withLock({ number < $0.count ? $0[number] : nil }) else { return }
    loop.eventLoop.execute { body(loop) }
  }

  /// Hands a block of responses to its event loop.
  package func deliver(_ answers: ByteBlock, to number: Int) {
    execute(on: number) { $0.proposals.deliver(answers) }
  }

  /// Delivers a block of events to the watches of all loops.
  package func deliver(_ events: EventBlock) {
    for loop in all { loop.watchFeed.post(events, to: loop) }
  }

  /// Tells the watches of all loops that events were left out, so that they read the store instead.
  package func markGap() {
    for loop in all { loop.watchFeed.markGap(loop) }
  }

  /// Ends the watch streams and permission feeds of all event loops, because they do not end by themselves.
  package func endWatches() {
    for loop in all {
      loop.eventLoop.execute {
        loop.watches?.endAll(where: { _ in true }) { $0.finish(RPCStatus(.serverStopped)) }
        loop.permissionFeed.endAll { $0.finish(RPCStatus(.serverStopped)) }
        loop.calls.flush()
      }
    }
  }

  /// Tells the event loops about proposals that got no response: `notDone` were not applied and
  /// never will be; the outcome of `unknown` cannot be determined.
  package func deliver(notDone: [ProposalBlockName], unknown: [ProposalBlockName]) {
    for name in unknown { execute(on: name.loop) { $0.proposals.unknown(through: name.sequence) } }
    for name in notDone { execute(on: name.loop) { $0.proposals.notDone(through: name.sequence) } }
  }

  /// Tells the event loops which rounds of reads may be served and which were lost.
  package func deliver(ready: [UInt64], lost: [UInt64]) {
    for round in ready { execute(on: ReadContext.loop(of: round)) { $0.reads.ready(round) } }
    for round in lost { execute(on: ReadContext.loop(of: round)) { $0.reads.lost(round) } }
  }
}

extension HealthStatus {
  package func follow(_ readiness: Readiness) {
    let new: Status = readiness.servesClients ? .serving : .notServing
    if status(of: "") != new { setAll(new) }
  }
}
