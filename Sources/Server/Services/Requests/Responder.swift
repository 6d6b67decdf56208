import MartletAuth
import MartletBase
import MartletConfiguration
import MartletMVCC
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import MartletStorage
import MartletThreads
import NIOCore

/// Answers the calls of one event loop: at once, or by the reader pool when the call has its turn.
///
/// Confined to its event loop; `Sendable` only so that other threads can hand it back to that loop.
final class Responder: @unchecked Sendable {
  let eventLoop: any EventLoop
  let shared: MemberContext
  let calls: RPCServerLoop
  private let callers: CallerResolver
  let reader: StoreReader
  let userLimits: LimitInterceptor
  /// Lets long responses take turns.
  let turns: ResponseScheduler
  /// Limits the log lines about responses that are cancelled for a slow client.
  let cutOffs = LogRateLimiter(burst: 20, perSecond: 1)
  /// Holds what is decoded for one read at a time.
  let arena = Arena()
  private var scratch = ByteWriter(capacity: Responder.scratchCapacity)
  /// For each call with a read in the reader pool, the flag that cancels the read.
  private var pooledReads: [CallID: CancellationFlag] = [:]

  private static let scratchCapacity = 64 << 10
  /// Responses of more bytes than this are sent without a copy.
  static let copiedAnswerBytesMax = 32 << 10
  /// The divisor for the part of a connection's buffer that long answers may fill.
  private static let longAnswersShare = 4

  init(
    _ shared: MemberContext,
    _ calls: RPCServerLoop,
    _ callers: CallerResolver,
    _ userLimits: LimitInterceptor
  ) {
    self.userLimits = userLimits
    eventLoop = calls.eventLoop
    self.shared = shared
    self.calls = calls
    self.callers = callers
    reader = shared.store.makeReader()
    let limits = shared.settings.limits
    turns = ResponseScheduler(
      eventLoop: calls.eventLoop,
      budget: shared.responses,
      connectionBytes: limits.connectionBufferedBytesMax / Self.longAnswersShare,
      requestBytesMax: limits.readsWaitingBytesMax
    )
  }

  /// Whether a read that was admitted with `stamp` may be sent. Call this after the read: if users or roles have changed
  /// meanwhile, `permits` decides again, so that a change concerns only those who lose something by it.
  @inline(__always)
  func isStillPermitted(
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?,
    _ permits: (UserAccess) -> Bool
  ) -> Bool {
    guard let stamp, shared.auth.hasOutdated(stamp) else { return true }
    do throws(RequestError) {
      return try callers.managementAccess(of: call).map(permits) ?? true
    } catch {
      return false
    }
  }

  /// Answers a call at once, with what `encode` writes or with the error that it throws. For `stamp` and `permits`, see
  /// `isStillPermitted`.
  func answer(
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp? = nil,
    permits: (UserAccess) -> Bool = { _ in false },
    _ encode: (inout ByteWriter) throws(StoreError) -> Void
  ) {
    _ = answerIfShort(call, since: stamp, permits: permits) {
      (reply: inout ByteWriter) throws(StoreError) in
      try encode(&reply)
      return true
    }
  }

  /// Does the same, and returns the length of the response, or 0 after an error. If `encode`
  /// returns false, nothing happens and the result is nil.
  @inline(__always)
  func answerIfShort(
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp?,
    permits: (UserAccess) -> Bool,
    _ encode: (inout ByteWriter) throws(StoreError) -> Bool
  ) -> Int? {
    eventLoop.assertInEventLoop()
    scratch.removeAll()
    do throws(StoreError) {
      guard try encode(&scratch) else { return nil }
    } catch {
      call.finish(RPCStatus(RequestError(error)))
      return 0
    }
    guard isStillPermitted(call, since: stamp, permits) else {
      call.finish(RPCStatus(.oldAuthRevision))
      return 0
    }
    let length = scratch.count
    if length > Self.copiedAnswerBytesMax {
      let hold = shared.responses.hold(scratch.count)
      let block = scratch.takeBlock(nextCapacity: Self.scratchCapacity, owner: hold)
      call.respond(message: SharedBytes(block))
    } else {
      call.respond { $0.append(scratch.bytes) }
    }
    return length
  }

  /// Has a thread of the reader pool answer a call when it has its turn. This is not for ranges and txns, see
  /// `answerInPieces`.
  func answerFromPool(
    _ request: ReadRequest,
    _ call: ServerCall,
    since stamp: PublishedAuth.Stamp? = nil
  ) {
    eventLoop.assertInEventLoop()
    guard let client = call.client else { return }
    let id = call.id
    let bytes = request.byteCount
    let isTaken = turns.enter(id, of: client, requestBytes: bytes) { [self] turn in
      makeAnswer(request, id, turn, since: stamp)
    }
    if !isTaken { call.finish(RPCStatus(.tooManyRequests)) }
  }

  private func makeAnswer(
    _ request: ReadRequest,
    _ id: CallID,
    _ turn: ResponseScheduler.Turn,
    since stamp: PublishedAuth.Stamp?
  ) {
    let shared = shared
    let cancellation = cancellationFlag(of: id)
    let submitted = shared.readers.submitShort { _ in
      if cancellation.isSet { return }
      let bytes: Int = request.answerBytes(at: shared)
      guard Self.hasMemory(for: bytes, shared.memory) else {
        let problem = "the member has too little free memory for a list of \(bytes) bytes"
        return self.withPooledRead(id) { $0.finish(.resourceExhausted("martlet: \(problem)")) }
      }
      guard let reservation = shared.responses.reserve(bytes) else {
        return self.withPooledRead(id) { $0.finish(RPCStatus(.tooManyRequests)) }
      }
      defer { withExtendedLifetime(reservation) {} }
      var reply = ByteWriter(capacity: Self.scratchCapacity)
      request.answer(from: shared, into: &reply)
      let hold = shared.responses.hold(reply.count, with: turn)
      let message = SharedBytes(reply.takeBlock(nextCapacity: 0, owner: hold))
      self.withPooledRead(id) { call in
        guard self.isStillPermitted(call, since: stamp, request.isPermitted(to:)) else {
          return call.finish(RPCStatus(.oldAuthRevision))
        }
        call.respond(message: message)
      }
    }
    if !submitted {
      withPooledRead(id) { $0.finish(RPCStatus(.serverStopped)) }
    }
  }

  /// Whether a response that is made as a whole would leave half of the free memory.
  private static func hasMemory(for bytes: Int, _ memory: MemoryGauge) -> Bool {
    bytes <= ResponseScheduler.responseBytes || bytes <= (memory.freeBytes ?? .max) / 2
  }

  /// Makes the flag that is set when the call of a read in the reader pool is cancelled.
  func cancellationFlag(of id: CallID) -> CancellationFlag {
    eventLoop.assertInEventLoop()
    let flag = CancellationFlag()
    pooledReads[id] = flag
    return flag
  }

  /// Removes a call's flag, because the pool has nothing more to do for it.
  func removeCancellationFlag(of id: CallID) {
    eventLoop.assertInEventLoop()
    pooledReads[id] = nil
  }

  private func withPooledRead(_ id: CallID, _ body: @escaping @Sendable (ServerCall) -> Void) {
    eventLoop.execute {
      self.pooledReads[id] = nil
      if let call = self.calls.call(id) { body(call) }
    }
  }

  /// Called when a call was cancelled: a read that the pool has not begun is not made.
  func callCancelled(_ id: CallID) {
    eventLoop.assertInEventLoop()
    pooledReads.removeValue(forKey: id)?.set()
    turns.leave(id)
  }

  /// Whether the reader pool makes the response to a call.
  func isAnswering(_ id: CallID) -> Bool { pooledReads[id] != nil }
}

extension RPCServerLoop {
  /// Runs `body` on the event loop if the call still waits. From any thread.
  func withCall(_ id: CallID, _ body: @escaping @Sendable (ServerCall) -> Void) {
    eventLoop.execute {
      if let call = self.call(id) { body(call) }
    }
  }

  /// Responds to a call from another thread.
  func respond(_ id: CallID, _ response: some Message) {
    withCall(id) { $0.respond(with: response) }
  }

  /// Ends a call from another thread.
  func finishCall(_ id: CallID, _ status: RPCStatus) {
    withCall(id) { $0.finish(status) }
  }
}

extension ServerCall {
  func respond(with response: some Message) {
    respond { response.encode(into: &$0) }
  }
}
