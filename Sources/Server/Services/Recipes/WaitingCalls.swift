import MartletBase
import MartletMember
import MartletProto
import MartletRPC
import MartletRPCServer
import MartletReplica
import NIOCore
import Synchronization

/// The calls of a member that are answered by tasks, because they may wait for long: locks and
/// elections. Thread-safe.
package final class WaitingCalls: Sendable {
  /// How many calls may wait at a time, on all event loops together; more are rejected.
  static let tasksMax = 16_384
  private struct Key: Hashable {
    var loop: ObjectIdentifier
    var call: CallID

    init(_ call: ServerCall) {
      loop = ObjectIdentifier(call.loop)
      self.call = call.id
    }
  }

  private struct State {
    var tasks: [Key: Task<Void, Never>] = [:]
    var isStopped = false
  }

  private let state = Mutex(State())
  let won = WonWrites()

  package init() {}

  /// How many calls wait now.
  var count: Int { state.withLock { $0.tasks.count } }

  /// Runs `body` in a task to answer the call. An error that it throws ends the call, if that still waits.
  func start(
    _ call: ServerCall,
    _ body: @escaping @Sendable (CallReply) async throws -> Void
  ) {
    let key = Key(call)
    let reply = CallReply(calls: call.loop, id: call.id)
    let refusal: RequestError? = state.withLock { state in
      if state.isStopped { return .serverStopped }
      guard state.tasks.count < Self.tasksMax else { return .tooManyRequests }
      state.tasks[key] = Task {
        do {
          try await body(reply)
        } catch {
          reply.finish(self.status(error))
        }
        self.state.withLock { _ = $0.tasks.removeValue(forKey: key) }
      }
      return nil
    }
    if let refusal { call.finish(RPCStatus(refusal)) }
  }

  /// Cancels the task of a call that has ended.
  func cancel(_ call: ServerCall) {
    state.withLock { $0.tasks[Key(call)] }?.cancel()
  }

  /// Refuses further calls, cancels those that wait, and suspends until they have cleaned up. That is bounded
  /// by the timeouts of the calls that they make for it.
  package func stop() async {
    let tasks = state.withLock { state in
      state.isStopped = true
      return Array(state.tasks.values)
    }
    for task in tasks { task.cancel() }
    for task in tasks { await task.value }
  }

  /// The status for an error that a recipe has thrown. Errors of the calls that it makes reach the client
  /// without their codes, as with etcd; only those that tell the client to try again keep theirs.
  private func status(_ error: any Error) -> RPCStatus {
    if state.withLock({ $0.isStopped }) { return RPCStatus(.serverStopped) }
    switch error {
    case let error as RPCError where error.status.kind != .noSpace:
      switch error.code {
      case .unavailable, .deadlineExceeded, .canceled, .resourceExhausted: return error.status
      default: return RPCStatus(.unknown, error.status.message)
      }
    case let error as RPCError: return RPCStatus(.unknown, error.status.message)
    case let error as RecipeError: return RPCStatus(.unknown, error.text)
    case is CancellationError: return .canceled
    default: return RPCStatus(.unknown, "\(error)")
    }
  }
}

/// Sends responses to the client of a waiting call. Thread-safe.
struct CallReply: Sendable {
  let calls: RPCServerLoop
  let id: CallID

  /// Answers the call. Returns whether it was still there to be answered, in which case `before` has run first.
  func respond(_ message: some Message, before: @escaping @Sendable () -> Void = {}) async -> Bool {
    let bytes = SharedBytes(message.encoded())
    return await onLoop { call in
      before()
      call.respond(message: bytes)
    }
  }

  /// Sends a message of a stream, and waits while the client is slow. Throws `CancellationError`
  /// when the call is over.
  func send(_ message: some Message) async throws {
    let bytes = SharedBytes(message.encoded())
    let taken = OneShot<Void>()
    let isThere = await onLoop { call in
      call.send(message: bytes)
      call.whenWritable { _ in taken.give() }
    }
    guard isThere else { throw CancellationError() }
    await withTaskCancellationHandler {
      await taken.wait()
    } onCancel: {
      taken.give()
    }
    try Task.checkCancellation()
  }

  /// Runs `body` on the event loop if the call is still there, without waiting for it.
  func note(_ body: @escaping @Sendable (ServerCall) -> Void) {
    calls.eventLoop.execute { if let call = calls.call(id) { body(call) } }
  }

  func finish(_ status: RPCStatus) {
    calls.finishCall(id, status)
  }

  private func onLoop(_ body: @escaping @Sendable (ServerCall) -> Void) async -> Bool {
    let answered = calls.eventLoop.submit {
      guard let call = calls.call(id) else { return false }
      body(call)
      calls.flush()
      return true
    }
    // Fails only when the event loop is gone, and the call with it.
    return (try? await answered.get()) ?? false
  }
}
