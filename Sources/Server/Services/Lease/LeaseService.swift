import MartletAuth
import MartletBase
import MartletLease
import MartletMVCC
import MartletMember
import MartletMembership
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletThreads
import NIOCore

/// The Lease service of one event loop.
///
/// Grants and revocations go through the log; renewals are made by `LeaseRenewer`. While a client
/// does not read its responses, its requests are not read either, so nothing piles up.
final class LeaseKeepingService: LeaseService, @unchecked Sendable {
  // Sendable so that other threads can hand it back to its event loop; it is used on that loop only.
  private let loop: RequestLoop
  private let leases: LeaseRegistry
  private var scratch = ByteWriter(capacity: 64)
  private let renewer: LeaseRenewer
  /// The number of requests in flight to the leader for the remaining time of leases.
  private var questions = 0

  private static let questionsMax = 1000
  /// Lists of more leases than this are answered by the reader pool.
  private static let itemsOnLoopMax = 1000

  init(loop: RequestLoop) {
    self.loop = loop
    leases = loop.shared.leases
    renewer = LeaseRenewer(loop: loop)
  }

  func callCancelled(_ call: ServerCall) {
    renewer.forget(call.id)
    loop.responder.callCancelled(call.id)
  }

  // MARK: Through the log

  func leaseGrant(
    _ request: IncomingMessage<Etcdserverpb.LeaseGrantRequest.View>,
    _ call: ServerCall
  ) {
    loop.eventLoop.assertInEventLoop()
    let view = request.view
    guard loop.hasRoom(for: WriteCost.leaseBytes, call) else { return }
    // The time to live and the ID that this member chooses must be in the entry, so that all members use the
    // same.
    let secondsMin = loop.shared.settings.leaseSecondsMin
    if view.id != 0 && view.ttl >= secondsMin {
      return loop.proposals.send(.leaseGrant, request.bytes, call)
    }
    scratch.removeAll()
    Etcdserverpb.LeaseGrantRequest(
      ttl: max(view.ttl, secondsMin),
      id: view.id != 0 ? view.id : Int64.random(in: 1 ... .max)
    ).encode(into: &scratch)
    loop.proposals.send(.leaseGrant, scratch.bytes, call)
  }

  func leaseRevoke(
    _ request: IncomingMessage<Etcdserverpb.LeaseRevokeRequest.View>,
    _ call: ServerCall
  ) {
    loop.proposals.send(.leaseRevoke, request.bytes, call)
  }

  // MARK: Keeping alive

  func leaseKeepAliveStarted(_ call: ServerCall) {}

  func leaseKeepAlive(
    _ request: IncomingMessage<Etcdserverpb.LeaseKeepAliveRequest.View>,
    _ call: ServerCall
  ) {
    guard !loop.readinessGuard.rejectsRenewals else {
      renewer.forget(call.id)
      return call.sendElsewhere()
    }
    let lease = LeaseID(request.view.id)
    do throws(RequestError) {
      // Renewing a lease keeps its keys alive, so the user must be permitted to write them.
      let user = try loop.running.access(of: call)
      if let user, !user.permitsWriting(keysOf: lease, loop.leaseKeys) { throw .permissionDenied }
    } catch {
      call.noteFailure(RPCStatus(error))
      return renewer.end(call.id, RPCStatus(error))
    }
    renewer.renew(lease, call)
  }

  func leaseKeepAliveEnded(_ call: ServerCall) {
    renewer.noteEnd(call)
  }

  // MARK: Reading

  func leaseTimeToLive(
    _ request: IncomingMessage<Etcdserverpb.LeaseTimeToLiveRequest.View>,
    _ call: ServerCall
  ) {
    // The lease's keys are only returned to users who may read all of them.
    let lease = LeaseID(request.view.id)
    let withKeys = request.view.keys
    var access: UserAccess?
    let stamp = loop.admit(call) { user in
      access = user
      return !withKeys || user.permitsReading(keysOf: lease, loop.leaseKeys)
    }
    guard let stamp else { return }
    // Clients would take a TTL of -1 as proof that the lease has ended.
    if !loop.shared.status.role.canConfirmReads, !leases.exists(lease) {
      return call.finish(StandbyRules.unknownLease)
    }
    // Keys that are attached to the lease after this check are left out of the response if the user
    // may not read them.
    let query = LeaseQuery(lease: lease, withKeys: withKeys, access: access)
    guard !loop.shared.status.needsReadConfirmation else {
      return answerFromLeader(query, call, stamp)
    }
    answer(query, leases.times(of: lease, now: MonotonicTime.now.nanoseconds), call, stamp)
  }

  func leaseLeases(
    _ request: IncomingMessage<Etcdserverpb.LeaseLeasesRequest.View>,
    _ call: ServerCall
  ) {
    var restricted: UserAccess?
    let stamp = loop.admit(call) { user in
      if !user.isRoot { restricted = user }
      return true
    }
    guard let stamp else { return }
    // The reader pool selects the leases that a user may see, because that visits all leases.
    let list = ReadRequest.leaseList(restricted)
    let needsConfirmation: Bool = loop.shared.status.needsReadConfirmation
    // Without a leader the response has the leases that are known here, which is better than none.
    if needsConfirmation, loop.shared.status.hasLeader {
      return loop.reads.whenLinearizable(list, call, since: stamp)
    }
    let isLong: Bool = restricted != nil || leases.count > Self.itemsOnLoopMax
    answer(list, isLong: isLong || needsConfirmation, call, stamp)
  }

  private func answer(
    _ query: LeaseQuery,
    _ times: LeaseTimes?,
    _ call: ServerCall,
    _ stamp: PublishedAuth.Stamp
  ) {
    let isLong: Bool = query.withKeys && loop.shared.hasLongKeyList(query.lease)
    answer(.leaseTimes(query, times), isLong: isLong, call, stamp)
  }

  private func answer(
    _ request: ReadRequest,
    isLong: Bool,
    _ call: ServerCall,
    _ stamp: PublishedAuth.Stamp
  ) {
    if isLong { return loop.responder.answerFromPool(request, call, since: stamp) }
    let shared = loop.shared
    loop.responder.answer(call, since: stamp, permits: request.isPermitted(to:)) {
      (reply: inout ByteWriter) throws(StoreError) in
      request.answer(from: shared, into: &reply)
    }
  }
}

extension LeaseKeepingService {
  /// Asks the leader for the remaining time of the lease, which only the leader knows; the keys are known
  /// here.
  private func answerFromLeader(
    _ query: LeaseQuery,
    _ call: ServerCall,
    _ stamp: PublishedAuth.Stamp
  ) {
    loop.eventLoop.assertInEventLoop()
    if loop.shared.status.progress.isLagging { return call.sendElsewhere() }
    guard questions < Self.questionsMax else { return call.finish(RPCStatus(.tooManyRequests)) }
    questions += 1
    let loop = loop
    let shared = loop.shared
    let id = call.id
    Task {
      let outcome = await shared.leaderLeases.timesFromLeader(of: query.lease)
      loop.eventLoop.execute {
        self.questions -= 1
        guard let call = loop.calls.call(id) else { return }
        switch outcome {
        case .success(let times):
          self.answer(query, times, call, stamp)
        case .failure(let error):
          call.finish(RPCStatus(error))
        }
        loop.calls.flush()
      }
    }
  }
}
