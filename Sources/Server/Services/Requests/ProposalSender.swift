import MartletAuth
import MartletBase
import MartletConfiguration
import MartletMember
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletTelemetry
import MartletThreads
import NIOCore

/// Sends the checked writes of one event loop to the replica, and its responses to the clients.
/// Confined to the event loop; `Sendable` only so that other threads can hand it back to that loop.
final class ProposalSender: @unchecked Sendable {
  private let number: Int
  private let eventLoop: any EventLoop
  private let shared: MemberContext
  private let replica: ReplicaThread
  private let calls: RPCServerLoop
  private let callers: CallerResolver
  private let responder: Responder
  private let limits: OverloadLimits
  /// The large requests that wait to go into the log or are in flight.
  private var large: LargeRequests
  private var batch: ProposalBatch
  private var pending: PendingProposals
  private var isHandOverScheduled = false
  /// `calls.messagesReceived` when proposals were handed over last.
  private var messagesAtHandOver: UInt64 = 0
  /// Streams that wait for responses to proposals.
  var streamAnswers: [CallID: any StreamAnswers] = [:]
  /// The calls that may be waiting for their token.
  private var logins: [CallID] = []

  /// The most messages between two hand-overs of an event loop that has little to do.
  private static let quietMessagesMax: UInt64 = 2
  /// A batch that holds this many bytes is handed over at once.
  private static let proposalBytesMax = 1 << 20

  /// `number` is that of the event loop.
  init(_ number: Int, _ callers: CallerResolver, _ responder: Responder) {
    self.number = number
    self.callers = callers
    self.responder = responder
    eventLoop = responder.eventLoop
    shared = responder.shared
    replica = shared.local.replica
    calls = responder.calls
    limits = shared.settings.limits
    large = LargeRequests(
      underWayBytesMax: limits.largeRequestBytesMax,
      waitingBytesMax: limits.largeRequestsWaitingBytesMax
    )
    batch = ProposalBatch(epoch: shared.local.identity.epoch)
    pending = PendingProposals(
      loop: number,
      timeoutNanoseconds: shared.local.proposalTimeoutNanoseconds
    )
  }

  /// Puts a checked request on its way into the log. Everything proposed in one tick of the event
  /// loop is handed over together, with one wake-up of the replica.
  func send(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    _ call: ServerCall
  ) {
    guard mayPropose(request) else { return call.finish(RPCStatus(.tooManyRequests)) }
    var proposer: Proposer?
    do throws(RequestError) {
      proposer = try callers.proposer(of: call).map { Proposer($0) }
    } catch {
      return call.finish(RPCStatus(error))
    }
    // The member's own calls, such as those of the v2 API, have no client address.
    if proposer != nil, call.peerAddress.isEmpty { proposer?.isAuthor = false }
    submit(operation, request, call, proposer)
  }

  /// Sends a request in the name of a user whom the call itself does not identify.
  func send(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    _ call: ServerCall,
    as proposer: Proposer
  ) {
    guard mayPropose(request) else { return call.finish(RPCStatus(.tooManyRequests)) }
    if operation == .authenticate { logins.append(call.id) }
    submit(operation, request, call, proposer)
  }

  /// Whether a request may be proposed. A large one always may, because it waits when there is no
  /// capacity.
  @inline(__always)
  private func mayPropose(_ request: UnsafeRawBufferPointer) -> Bool {
    request.count >= LargeRequests.bytesMin || hasRoom
  }

  @inline(__always)
  private func submit(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    _ call: ServerCall,
    _ proposer: Proposer?
  ) {
    eventLoop.assertInEventLoop()
    // A lagging member still forwards these two, on which a lease or the next holder of a lock depends.
    if shared.status.progress.isLagging, operation != .leaseCheckpoint, !RecipeCalls.isCleanup(call)
    {
      return call.sendElsewhere()
    }
    call.noteProposal(.pending)
    guard request.count < LargeRequests.bytesMin else {
      return appendInTurn(operation, request, call, proposer)
    }
    append(operation, request, call.id, proposer)
  }

  @inline(__always)
  private var hasRoom: Bool {
    shared.proposalLimiter.isOpen
      && pending.unanswered + batch.count < limits.proposalsUnansweredMax
      && (pending.byteCount < limits.proposalsUnansweredBytesMax || shared.status.readsAreLocal)
  }

  @inline(__always)
  private func append(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    _ call: CallID,
    _ proposer: Proposer?
  ) {
    let handle = RequestHandle(loop: number, call: call.rawValue)
    batch.append(operation, handle: handle, request: request, proposer: proposer)
    if batch.byteCount >= Self.proposalBytesMax {
      handOver()
    } else if !isHandOverScheduled {
      isHandOverScheduled = true
      eventLoop.execute { self.handOver() }
    }
  }

  /// Does the same with a change of the membership.
  func send(_ change: MembershipChange, _ call: ServerCall) {
    if shared.status.progress.isLagging { return call.sendElsewhere() }
    guard shared.proposalLimiter.isOpen,
      pending.unanswered + batch.count < limits.proposalsUnansweredMax
    else {
      return call.finish(RPCStatus(.tooManyRequests))
    }
    var batch = ProposalBatch(epoch: shared.local.identity.epoch, capacity: 256)
    batch.append(change, handle: RequestHandle(loop: number, call: call.id.rawValue))
    post(
      pending.add(batch.take(), count: 1, isMembership: true, now: MonotonicTime.now.nanoseconds)
    )
  }

  private func handOver() {
    isHandOverScheduled = false
    guard !batch.isEmpty else { return }
    let count = batch.count
    post(pending.add(batch.take(), count: count, now: MonotonicTime.now.nanoseconds))
  }

  private func post(_ submission: PendingProposals.Submission) {
    eventLoop.assertInEventLoop()
    let block = submission.block
    let name = submission.name
    if submission.isMembership {
      replica.post(.membership(block, name))
      return
    }
    shared.proposalLimiter.entered(block.count)
    let input = ReplicaThread.Input.proposals(block, name)
    // While this loop has other clients to serve, it does not wait for the disk. A replica that has stopped takes
    // nothing; the calls then end when the server closes its connections.
    let messages = calls.messagesReceived
    if messages - messagesAtHandOver <= Self.quietMessagesMax {
      replica.process(input)
    } else {
      replica.post(input)
    }
    messagesAtHandOver = messages
  }
}

// The replica's results.
extension ProposalSender {
  /// The proposals up to a block that have no answer were not applied and never will be. They are proposed
  /// again as long as their calls wait.
  func notDone(through sequence: UInt64) {
    eventLoop.assertInEventLoop()
    let retry = pending.retry(through: sequence) { id in
      guard let call = callAwaitingAnswer(id) else { return .closed }
      return streamAnswers[call.id] == nil ? .waiting : .streaming
    }
    for submission in retry.submissions { post(submission) }
    for id in retry.closed { large.end(CallID(rawValue: id)) }
    for id in retry.failed {
      guard let call = callAwaitingAnswer(id) else { continue }
      streamAnswers[call.id] = nil
      call.finish(RPCStatus(.timeoutLeaderFailure))
    }
    calls.flush()
  }

  /// It cannot be found out whether the proposals up to a block that have no answer were applied.
  func unknown(through sequence: UInt64) {
    eventLoop.assertInEventLoop()
    pending.markOutcomeUnknown(through: sequence)
  }

  /// The call with this number if it waits for the response to a proposal, else nil. A call whose
  /// long response is being made does not wait, and neither does a stream whose proposals are all
  /// answered.
  private func callAwaitingAnswer(_ id: UInt64) -> ServerCall? {
    let id = CallID(rawValue: id)
    guard let call = calls.call(id), !responder.isAnswering(id) else { return nil }
    return call.isRequestStream && streamAnswers[id] == nil ? nil : call
  }

  /// Sends the responses of a block that the replica filled.
  func deliver(_ answers: ByteBlock) {
    eventLoop.assertInEventLoop()
    pending.noteWaitingCompactions(in: answers)
    var count = 0
    let now = large.isEmpty ? 0 : MonotonicTime.now.nanoseconds
    calls.beginBatch()
    ReplyQueue.forEachDetailedAnswer(in: answers) { id, answer, details in
      count += 1
      if now > 0 { large.noteAnswered(CallID(rawValue: id), now: now) }
      guard let call = calls.call(CallID(rawValue: id)) else { return }
      if !streamAnswers.isEmpty, let stream = streamAnswers[call.id] {
        if !stream.take(answer, call) { streamAnswers[call.id] = nil }
        return
      }
      switch answer {
      case .message(let bytes): call.respond { $0.append(bytes) }
      case .pieces(let pieces): responder.answer(call, inPieces: pieces)
      case .failure(let error):
        shared.metrics.noteRejected(call, error)
        call.finish(RPCStatus(error, details: details))
      }
    }
    if shared.status.readsAreLocal {
      pending.noteAnswered(count, isOpen: nil)
    } else {
      pending.noteAnswered(count) { self.callAwaitingAnswer($0) != nil }
    }
    if large.isWaiting { proposeLarge() }
    calls.flush()
  }

  /// Ends the calls that clients can repeat although their proposals may succeed: logins, and keep-alive streams that wait for a
  /// checkpoint.
  func sendRepeatableCallsElsewhere() {
    eventLoop.assertInEventLoop()
    for id in exchange(&logins, with: []) { calls.call(id)?.sendElsewhere() }
    for id in streamAnswers.keys {
      guard let call = calls.call(id), call.isRequestStream else { continue }
      streamAnswers[id] = nil
      call.sendElsewhere()
    }
  }

  /// Ends the calls whose proposals have waited for too long.
  func endOverdue(now: UInt64) {
    eventLoop.assertInEventLoop()
    logins.removeAll { calls.call($0) == nil }
    for (id, begin) in pending.takeOverdue(now: now) {
      guard let call = callAwaitingAnswer(id) else { continue }
      shared.metrics.recent.noteTimeout()
      streamAnswers[call.id] = nil
      call.finish(RPCStatus(shared.local.timeoutReason(since: MonotonicTime(nanoseconds: begin))))
    }
  }
}

// Large requests, which go into the log in turns.
extension ProposalSender {
  /// Proposes a large request, or lets it wait for its turn.
  private func appendInTurn(
    _ operation: ReplicatedOperation,
    _ request: UnsafeRawBufferPointer,
    _ call: ServerCall,
    _ proposer: Proposer?
  ) {
    if !large.isWaiting, large.hasRoom, hasRoom {
      large.begin(call.id, byteCount: request.count, now: MonotonicTime.now.nanoseconds)
      return append(operation, request, call.id, proposer)
    }
    guard let client = call.client else { return }
    let waiting = LargeRequests.Request(
      operation,
      call.shareMessageBuffer()?.slice(request) ?? SharedBytes(copying: request),
      call.id,
      proposer,
      arrival: MonotonicTime.now.nanoseconds
    )
    // Requests whose calls have ended are removed to free space for it.
    if !large.hasPlace(for: request.count) { _ = large.remove { calls.call($0.call) == nil } }
    for refused in large.wait(waiting, of: client) {
      calls.call(refused.call)?.finish(RPCStatus(.tooManyRequests))
    }
  }

  /// Proposes the large requests for which there is room by now.
  private func proposeLarge() {
    let now = MonotonicTime.now.nanoseconds
    while large.isWaiting, large.hasRoom, hasRoom, let request = large.next() {
      guard calls.call(request.call) != nil else { continue }
      large.begin(request.call, byteCount: request.bytes.count, now: now)
      request.bytes.withUnsafeBytes {
        append(request.operation, $0, request.call, request.proposer)
      }
    }
  }

  /// Proposes the large requests for which there is room. If no large request was answered since `cutoff`,
  /// ends the calls of those that have waited since before it.
  func reviewLarge(since cutoff: UInt64) {
    eventLoop.assertInEventLoop()
    large.giveUp(before: cutoff)
    guard large.isWaiting else { return }
    proposeLarge()
    guard large.lastAnswer < cutoff else { return }
    for request in large.remove(where: { $0.arrival < cutoff }) {
      calls.call(request.call)?.finish(RPCStatus(.timeout))
    }
  }
}

extension Proposer {
  init(_ caller: AuthInfo) {
    self.init(username: caller.name, authRevision: caller.revision)
  }
}
