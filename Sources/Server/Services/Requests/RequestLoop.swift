import MartletAuth
import MartletBase
import MartletLease
import MartletMember
import MartletRPC
import MartletReplica
import MartletThreads
import NIOCore

/// What the services of one event loop share: the checks of their calls, and the ways to the replica and back.
///
/// Confined to its event loop; `Sendable` only so that other threads can hand it back to that
/// loop by `execute`.
final class RequestLoop: @unchecked Sendable {
  let eventLoop: any EventLoop
  let shared: MemberContext
  let calls: RPCServerLoop
  /// Finds out which user makes a call, and what that user may do.
  let callers: CallerResolver
  let proposals: ProposalSender
  let reads: ReadScheduler
  let responder: Responder
  let watchFeed: WatchFeed
  /// The loop's watches, which are made before the first request. Used on the event loop only.
  private(set) var watches: EventWatchService?

  private static let timeoutCheckInterval = TimeAmount.milliseconds(500)

  init(number: Int, shared: MemberContext, calls: RPCServerLoop) {
    eventLoop = calls.eventLoop
    self.shared = shared
    self.calls = calls
    callers = CallerResolver(shared.auth, tokens: shared.tokens, shared.status)
    responder = Responder(shared, calls)
    reads = ReadScheduler(number, responder)
    proposals = ProposalSender(number, callers, responder)
    watchFeed = WatchFeed(eventLoop: eventLoop, statistics: shared.watchStatistics)
  }

  /// Makes the loop's watches. On the event loop, before the first request.
  func makeWatches() -> EventWatchService {
    eventLoop.assertInEventLoop()
    let service = EventWatchService(loop: self)
    watches = service
    service.start()
    return service
  }

  /// Installs the checks that calls must pass before they begin, and starts to look for proposals that nobody
  /// answers. Call it once, on the event loop, when all services are registered.
  func start() {
    eventLoop.assertInEventLoop()
    let (callers, leadership) = (callers, LeadershipGuard(calls, shared.status))
    let local = shared.local
    calls.interceptCalls(describedBy: RequestMethod.describing)
    if let audit = shared.audit {
      calls.interceptors.add(AuditInterceptor(audit, leases: shared.leases, auth: shared.auth))
    }
    calls.guardCalls { methods in
      let rules = methods.map {
        (leader: LeadershipGuard.Rule($0), access: MethodAccess($0), isEarly: Self.isEarly($0))
      }
      return { method, call in
        let rule = rules[method]
        if local.servesReportsOnly && !rule.isEarly { return .refused(.notExecuted) }
        if let refusal = leadership.refusal(rule.leader, call) { return .refused(refusal) }
        return callers.admission(rule.access, call)
      }
    }
    let interval = TimeAmount.nanoseconds(
      Int64(clamping: shared.local.electionTimeoutNanoseconds)
    )
    eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in
      leadership.look()
      // Behind a gateway or a load balancer, a new connection may lead to a member that is ready.
      if local.servesReportsOnly { self.calls.askClientsToReconnect() }
    }
    eventLoop.scheduleRepeatedTask(
      initialDelay: Self.timeoutCheckInterval,
      delay: Self.timeoutCheckInterval
    ) { _ in self.endOverdueCalls() }
  }

  /// Whether the method is served before the member is ready: reports, health checks and reflection.
  private static func isEarly(_ method: MethodInfo) -> Bool {
    method.path.hasPrefix("/martletpb.Reports/") || method.path.hasPrefix("/grpc.")
  }

  /// Breaks the reference cycles with the services. Only after the event loop has shut down.
  func removeServices() {
    calls.removeServices()
    watches = nil
  }

  private func endOverdueCalls() {
    proposals.endOverdue()
    let now = MonotonicTime.now.nanoseconds
    let timeout = shared.local.proposalTimeoutNanoseconds
    let moment = now > timeout ? now - timeout : 0
    reads.endOverdue(since: moment, now: now)
    proposals.reviewLarge(since: moment)
  }

  // MARK: Checks

  /// Whether the store has room for a write; ends the call when it has not.
  @inline(__always)
  func hasRoom(for cost: Int, _ call: ServerCall) -> Bool {
    guard let refusal = shared.quota.refusal(of: cost) else { return true }
    if refusal == .noSpace { shared.space.raiseAlarm() }
    call.finish(RPCStatus(refusal))
    return false
  }

  /// Checks with `permits` whether the call's user may do what the call asks for. While authentication is off
  /// every call is admitted. Once this member's data was found to differ from the others', none is. Returns
  /// the stamp of the users and roles that were asked, to be compared after the read. Returns nil when the
  /// call is refused, and ends it.
  @inline(__always)
  func admit(_ call: ServerCall, _ permits: (UserAccess) -> Bool) -> PublishedAuth.Stamp? {
    if shared.status.isCorrupt { return refuseAsCorrupt(call) }
    let stamp = shared.auth.stamp
    return stamp.isEnabled ? admitChecked(call, permits) : stamp
  }

  private func refuseAsCorrupt(_ call: ServerCall) -> PublishedAuth.Stamp? {
    call.finish(RPCStatus(shared.status.integrity.isWithheld ? .serverStopped : .corrupt))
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
    { [leases = shared.leases] lease, body in leases.allKeysSatisfy(of: lease, body) }
  }

  /// Why a call's user may not read a range of keys now; nil when it may. `rangeEnd` as requests
  /// have it: empty for `key` alone, `\0` for every key from it on.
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
