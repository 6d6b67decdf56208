import MartletProto
import MartletRPC

/// The Lock service of one event loop: a recipe over the member's own KV, Watch and Lease services.
final class QueueLockService: LockService {
  private let server: RPCServer
  private let waiting: WaitingCalls

  init(_ server: RPCServer, _ waiting: WaitingCalls) {
    self.server = server
    self.waiting = waiting
  }

  func lock(_ request: IncomingMessage<V3lockpb.LockRequest.View>, _ call: ServerCall) {
    let request = V3lockpb.LockRequest(request.view)
    let queue = ContenderQueue(RecipeCalls(server, for: call), name: request.name)
    waiting.start(call) { reply in
      let place = try await queue.enter(lease: request.lease, .none)
      reply.note { $0.noteRevision(place.modRevision) }
      do {
        let header = try await queue.waitUntilFirst(place)
        let response = V3lockpb.LockResponse(header: header, key: place.key)
        // A client that is gone by now does not know that it has the lock, so its place is given up.
        guard await reply.respond(response) else { throw CancellationError() }
      } catch {
        await queue.leave(place)
        throw error
      }
    }
  }

  func unlock(_ request: IncomingMessage<V3lockpb.UnlockRequest.View>, _ call: ServerCall) {
    let key = [UInt8](request.view.key)
    let calls = RecipeCalls(server, for: call)
    waiting.start(call) { reply in
      let deleted = try await calls.delete(key: key)
      _ = await reply.respond(V3lockpb.UnlockResponse(header: deleted.header))
    }
  }

  func callCancelled(_ call: ServerCall) {
    waiting.cancel(call)
  }
}
