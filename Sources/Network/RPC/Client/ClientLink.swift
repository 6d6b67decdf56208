import DequeModule
import MartletHTTP2
import NIOCore

/// One connection of a client and its calls. Confined to the client's event loop.
final class ClientLink: ClientCallDelegate, @unchecked Sendable {
  private let eventLoop: any EventLoop
  weak var core: ClientCore?
  var connection: ClientLoopConnection?
  private var calls: [Int: ClientCall] = [:]
  private var nextToken = 0
  private var hasBegunCalls = false
  /// Calls that wait because of the server's limit on streams, in the order of their start.
  private var waiting: Deque<WaitingCall> = []
  private var isServing = false
  /// Whether the client was released, so that no further calls are added.
  private var isOrphan = false

  init(core: ClientCore) {
    self.core = core
    eventLoop = core.eventLoop
  }

  func start(_ call: WaitingCall) {
    eventLoop.assertInEventLoop()
    waiting.append(call)
    if waiting.count == 1 { serveWaiting() }
  }

  /// Begins as many of the waiting calls as the server allows.
  private func serveWaiting() {
    guard !isServing else { return }
    guard let connection else { return moveWaiting() }
    isServing = true
    defer { isServing = false }
    while let first = waiting.first, begin(first, on: connection) { _ = waiting.popFirst() }
    if !connection.isAvailable {
      moveWaiting()
    } else if isOrphan, waiting.isEmpty {
      connection.shutdownGracefully()
    }
  }

  /// Returns false when the connection takes no more calls, for now or for good.
  private func begin(_ waiting: WaitingCall, on connection: ClientLoopConnection) -> Bool {
    let call = waiting.call
    guard call.end == nil else { return true }
    guard connection.isAvailable else { return false }
    guard let headers = waiting.headers else {
      call.finish(CallEnd(.ok, mayHaveBeenProcessed: false))
      return true
    }
    nextToken += 1
    guard
      let id = connection.start(
        headers: headers,
        token: nextToken,
        compressesRequests: call.compressesRequests
      )
    else { return false }
    connection.slot(id)?.responseBytesMax = call.responseBytesMax
    call.attach(ConnectionCall(connection: connection, id: id))
    calls[nextToken] = call
    hasBegunCalls = true
    return true
  }

  /// The client was released, or has another connection: begins the calls that wait, and closes the connection when the last has ended.
  func closeWhenIdle() {
    eventLoop.assertInEventLoop()
    isOrphan = true
    serveWaiting()
  }

  /// The waiting calls cannot begin here: passes them to the core's next connection, or ends them if the
  /// client was released.
  private func moveWaiting() {
    let calls = waiting
    waiting = []
    for waiting in calls {
      if let core {
        core.move(waiting, isInVain: !hasBegunCalls)
      } else {
        let status = RPCStatus.unavailable("connection lost")
        waiting.call.finish(CallEnd(status, mayHaveBeenProcessed: false))
      }
    }
  }

  /// See `RPCClient.abandonCalls`.
  func abandonCalls(_ status: RPCStatus) {
    for call in waiting.map(\.call) + calls.values where call.isAbandonable { call.stop(status) }
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    calls[token]?.received(message)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    calls.removeValue(forKey: token)?.finish(end)
  }

  func callWritable(_ token: Int) {
    calls[token]?.becameWritable()
  }

  func turnEnded() {
    eventLoop.assertInEventLoop()
    if let connection, exchange(&connection.hasInput, with: false) { core?.noteInput() }
    if !waiting.isEmpty { serveWaiting() }
    // Cancelled calls get no `callEnded`, so they are removed here, from time to time.
    guard calls.count > 2 * (connection?.callCount ?? 0) + 64 else { return }
    calls = calls.filter { $0.value.end == nil }
  }

  func connectionDraining() {
    core?.retire(self, isClosed: false)
    moveWaiting()
  }

  func connectionPingsRefused() {
    core?.pingLess(than: connection?.keepaliveInterval)
  }

  func connectionClosed() {
    connection = nil
    calls = [:]
    core?.retire(self, isClosed: true)
    moveWaiting()
  }
}
