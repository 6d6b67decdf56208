import MartletAuth
import MartletProto
import MartletRPCServer

/// The Lock service of one event loop: a recipe over the member's own KV, Watch and Lease services.
final class QueueLockService: LockService {
  private let server: RPCServer
  private let waiting: WaitingCalls
  private let loop: RequestLoop

  init(_ server: RPCServer, _ waiting: WaitingCalls, _ loop: RequestLoop) {
    self.server = server
    self.waiting = waiting
    self.loop = loop
  }

  func lock(_ request: IncomingMessage<V3lockpb.LockRequest.View>, _ call: ServerCall) {
    let request = V3lockpb.LockRequest(request.view)
    let queue = ContenderQueue(RecipeCalls(server, for: call), waiting.won, name: request.name)
    waiting.start(call) { [loop] reply in
      let place = try await queue.enter(lease: request.lease, .none)
      reply.note { loop.noteEntered(place, $0) }
      do {
        let header = try await queue.waitUntilFirst(place)
        let response = V3lockpb.LockResponse(header: header, key: place.key)
        // A client that is gone by now does not know that it has the lock, so its place is given up.
        guard await queue.announceWin(of: place, response, to: reply) else {
          throw CancellationError()
        }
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

extension RequestLoop {
  /// Records that a contender has its place. It may wait there only while its user may read and write its key.
  func noteEntered(_ place: ContenderQueue.Place, _ call: ServerCall) {
    call.noteRevision(place.modRevision)
    guard !place.isFirst else { return }
    running.keep(call) { access in
      place.key.withUnsafeBytes { access.permitsReading($0) && access.permitsWriting($0) }
    }
    if !call.isActive { calls.flush() }
  }
}
