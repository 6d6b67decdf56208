import MartletAuth
import MartletBase
import MartletConfiguration
import MartletLease
import MartletMember
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletTelemetry
import MartletThreads
import NIOCore

/// The state that the services of one event loop share: the admission checks for calls, and the
/// paths to and from the replica.
///
/// Confined to its event loop; `Sendable` only so that other threads can hand it back to that loop
/// by `execute`.
final class RequestLoop: @unchecked Sendable {
  let eventLoop: any EventLoop
  let shared: MemberContext
  let calls: RPCServerLoop
  /// Finds out which user makes a call, and what that user may do.
  let callers: CallerResolver
  let running: RunningCalls
  let limits: LimitInterceptor
  let permissionFeed: PermissionFeed
  let proposals: ProposalSender
  let reads: ReadScheduler
  let responder: Responder
  let watchFeed: WatchFeed
  /// The loop's watches, which are made before the first request. Used on the event loop only.
  private(set) var watches: EventWatchService?

  /// The users and roles against which watches and running calls were last reviewed.
  private var reviewedStamp: PublishedAuth.Stamp?

  let readinessGuard: ReadinessGuard
  /// Only on the first event loop.
  private var schedulingProbe: SchedulingProbe?

  init(number: Int, shared: MemberContext, calls: RPCServerLoop, limiter: Limiter) {
    eventLoop = calls.eventLoop
    self.shared = shared
    self.calls = calls
    callers = CallerResolver(shared.auth, tokens: shared.tokens, shared.status)
    callers.namesProposersEarly = shared.settings.managed?.keepsOldAccess == true
    running = RunningCalls(calls, callers)
    readinessGuard = ReadinessGuard(
      calls,
      shared.status,
      electionTimeoutNanoseconds: shared.local.electionTimeoutNanoseconds
    )
    if number == 0 { schedulingProbe = SchedulingProbe(shared.metrics.recent, shared.logger) }
    permissionFeed = PermissionFeed(calls, shared.local)
    limits = LimitInterceptor(limiter, shared)
    responder = Responder(shared, calls, callers, limits)
    reads = ReadScheduler(number, responder)
    proposals = ProposalSender(number, callers, responder)
    watchFeed = WatchFeed(
      eventLoop: eventLoop,
      statistics: shared.watchStatistics,
      memory: shared.settings.memory
    )
  }

  /// Makes the loop's watches. On the event loop, before the first request.
  func makeWatches() -> EventWatchService {
    eventLoop.assertInEventLoop()
    let service = EventWatchService(loop: self)
    watches = service
    service.start()
    return service
  }

  /// Installs the checks that calls must pass before they begin, and starts the periodic review. Call it once, on the event loop,
  /// when all services are registered.
  func start(_ health: HealthStatus) {
    eventLoop.assertInEventLoop()
    let callers = callers
    let readiness = readinessGuard
    let progress: PublishedProgress = shared.status.progress
    let local = shared.local
    let isManaged = shared.settings.managed != nil
    calls.interceptCalls(describedBy: RequestMethod.describing)
    useAuditLog()
    calls.guardCalls { methods in
      let rules = methods.map {
        (state: ReadinessGuard.Rule($0), access: MethodAccess($0), isEarly: Self.isEarly($0))
      }
      let alwaysNeedsRoot = methods.map { isManaged && MethodAccess.protectsCredentials($0) }
      return { method, call in
        let rule = rules[method]
        if local.servesReportsOnly && !rule.isEarly { return Self.refuse(call, .notExecuted) }
        if let refusal = readiness.refusal(rule.state, call) { return Self.refuse(call, refusal) }
        if alwaysNeedsRoot[method], callers.lacksRootCertificate(call) {
          return .refused(MethodAccess.rootCertificateRequired)
        }
        let admission: CallAdmission = callers.admission(rule.access, call)
        // The call would wait for a login that this member has yet to apply.
        if case .waits = admission, progress.isLagging { return Self.refuse(call, .notExecuted) }
        return admission
      }
    }
    calls.repeatTask(every: TimeAmount(progress.interval)) { self.review(health) }
  }

  private static func refuse(_ call: ServerCall, _ status: RPCStatus) -> CallAdmission {
    if status == .notExecuted { call.askClientToReconnect() }
    return .refused(status)
  }

  /// Makes later requests go to the member's present audit log, if it has one.
  func useAuditLog() {
    eventLoop.assertInEventLoop()
    calls.interceptors.remove { $0 is AuditInterceptor }
    guard let audit = shared.audit else { return }
    calls.interceptors.add(AuditInterceptor(audit, leases: shared.leases, auth: shared.auth))
  }

  /// Whether the method is served before the member is ready: reports, health checks and reflection.
  private static func isEarly(_ method: MethodInfo) -> Bool {
    method.path.hasPrefix("/martletpb.Reports/") || method.path.hasPrefix("/grpc.")
  }

  /// Breaks the reference cycles with the services. On the event loop, after the server has been drained.
  func removeServices() {
    calls.removeServices()
    reads.removeAll()
    watches = nil
  }

  /// Ends the calls that have timed out, or that the member can no longer serve.
  private func review(_ health: HealthStatus) {
    schedulingProbe?.measure()
    shared.local.reviewProgress()
    let readiness: Readiness = shared.local.readiness
    health.follow(readiness)
    readinessGuard.noteProgress()
    limits.refresh()
    if readiness == .lagging { sendClientsElsewhere() }
    // Not by `readiness`, because a member that lags may have lost its leader too.
    if !shared.status.hasLeader, shared.status.progress.isLeaderless { readinessGuard.endStreams() }
    endOverdueCalls()
    calls.flush()
    schedulingProbe?.expect(after: shared.status.progress.interval)
  }

  /// Waiting locks and elections end with their watches. Writes in flight may still succeed, unless the log has failed.
  private func sendClientsElsewhere() {
    watches?.endAll(where: readinessGuard.rejectsWatch) { $0.sendElsewhere() }
    permissionFeed.endAll { $0.sendElsewhere() }
    reads.sendAllElsewhere()
    proposals.sendRepeatableCallsElsewhere()
    if shared.status.current.logState.hasFailed { proposals.endOverdue(now: .max) }
  }

  private func endOverdueCalls() {
    let now = MonotonicTime.now.nanoseconds
    proposals.endOverdue(now: now)
    let timeout = shared.local.proposalTimeoutNanoseconds
    let cutoff = now > timeout ? now - timeout : 0
    reads.endOverdue(since: cutoff, now: now)
    proposals.reviewLarge(since: cutoff)
  }

  /// Ends the watches and calls whose users have lost a permission that they need.
  ///
  /// It is queued on the event loop before any later write can be read (`PublishedAuth.observe`). Events and responses
  /// arrive through the same queue, so none from after the change overtakes it, and their delivery needs no check.
  func reviewAccess() {
    eventLoop.assertInEventLoop()
    let stamp = shared.auth.stamp
    guard stamp != reviewedStamp else { return }
    reviewedStamp = stamp
    permissionFeed.announceChange()
    if callers.takeNeedForReview() {
      running.review()
      watches?.reviewAccess()
    }
    calls.flush()
  }

  // MARK: Checks

  /// Whether the store has space for a write; ends the call if not.
  @inline(__always)
  func hasRoom(for cost: Int, _ call: ServerCall) -> Bool {
    guard let refusal = shared.quota.refusal(of: cost) else { return true }
    if refusal == .noSpace { shared.space.raiseAlarm() }
    let details: String? = refusal == .noSpace ? shared.space.refusalDetails : nil
    call.finish(RPCStatus(refusal, details: details))
    return false
  }

  /// Checks with `permits` whether the call's user may make the request. While authentication is
  /// off every call is admitted. Once this member's data was found to differ from the others', none
  /// is. Returns the stamp of the users and roles that were checked, to be compared after the read.
  /// Returns nil when the call is rejected, and ends it.
  @inline(__always)
  func admit(_ call: ServerCall, _ permits: (UserAccess) -> Bool) -> PublishedAuth.Stamp? {
    if shared.status.isCorrupt { return refuseAsCorrupt(call) }
    let stamp = shared.auth.stamp
    return stamp.isEnabled ? admitChecked(call, permits) : stamp
  }

  private func refuseAsCorrupt(_ call: ServerCall) -> PublishedAuth.Stamp? {
    call.finish(RPCStatus(shared.status.integrity.isUntrusted ? .serverStopped : .corrupt))
    return nil
  }

  private func admitChecked(
    _ call: ServerCall,
    _ permits: (UserAccess) -> Bool
  ) -> PublishedAuth.Stamp? {
    do throws(RequestError) {
      let (access, stamp) = try callers.access(of: call)
      if let access, !permits(access) { throw .permissionDenied }
      return stamp
    } catch {
      call.finish(RPCStatus(error))
      return nil
    }
  }

  /// The keys on leases as they are now, for `UserAccess`.
  var leaseKeys: UserAccess.LeaseKeys {
    { [leases = shared.leases] lease, ranges in leases.allKeys(of: lease, areIn: ranges) }
  }

  /// Why a call's user may not read a range of keys now; nil when it may. `rangeEnd` is as in
  /// requests: empty for `key` alone, `\0` for every key from it on.
  func readRefusal(
    _ call: ServerCall,
    _ key: UnsafeRawBufferPointer,
    _ rangeEnd: UnsafeRawBufferPointer
  ) -> RequestError? {
    guard shared.auth.stamp.isEnabled else { return nil }
    do throws(RequestError) {
      guard let access = try callers.access(of: call).access else { return nil }
      return access.permitsReading(key, rangeEnd) ? nil : .permissionDenied
    } catch {
      return error
    }
  }
}
