import MartletBase
import MartletRPC
import NIOCore

/// A connection to a server, and the calls on it. Confined to the event loop.
final class UpstreamLink: ClientCallDelegate, @unchecked Sendable {
  // Sendable only so that a reference can be passed to the event loop. Everything is used only there.

  private weak var upstream: Upstream?
  private let eventLoop: any EventLoop
  var connection: ClientLoopConnection?
  private var calls: [Int: UpstreamCall] = [:]
  private var nextToken = 0
  /// Calls that wait because the server limits the number of streams, in the order of their start.
  private var waiting: ArraySlice<UpstreamCall> = []
  private var isServing = false

  init(upstream: Upstream) {
    self.upstream = upstream
    eventLoop = upstream.eventLoop
  }

  var isAvailable: Bool { connection?.isAvailable ?? false }

  func start(_ call: UpstreamCall) {
    eventLoop.assertInEventLoop()
    waiting.append(call)
    if waiting.count == 1 { serveWaiting() }
  }

  /// Starts as many of the waiting calls as the server allows.
  private func serveWaiting() {
    guard !isServing else { return }
    isServing = true
    defer { isServing = false }
    var queue: ArraySlice<UpstreamCall> = exchange(&waiting, with: [])
    while let call = queue.first, call.sink == nil || begin(call) { queue.removeFirst() }
    // A slice retains the elements that it has dropped.
    if queue.startIndex > queue.count { queue = ArraySlice(queue.filter { $0.sink != nil }) }
    queue += waiting
    waiting = queue
    if !isAvailable { moveWaiting() }
  }

  private func begin(_ call: UpstreamCall) -> Bool {
    guard let connection, connection.isAvailable else { return false }
    nextToken += 1
    calls[nextToken] = call
    guard call.attach(connection, token: nextToken) else {
      calls[nextToken] = nil
      return false
    }
    return true
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    calls[token]?.received(message)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    eventLoop.assertInEventLoop()
    guard let call = calls.removeValue(forKey: token) else { return }
    if !end.mayHaveBeenProcessed, call.isRestartable, let upstream,
      call.attempts < Upstream.attemptsMax
    {
      call.detach()
      upstream.start(call)
    } else {
      call.finish(end)
    }
  }

  func turnEnded() {
    eventLoop.assertInEventLoop()
    if !waiting.isEmpty { serveWaiting() }
    // `callEnded` is not called for cancelled calls, so they are removed here.
    if calls.count > 2 * (connection?.callCount ?? 0) + 64 {
      calls = calls.filter { $0.value.sink != nil }
    }
    upstream?.turnEnded()
  }

  func connectionDraining() {
    upstream?.retire(self)
    moveWaiting()
  }

  func connectionPingsRefused() {
    upstream?.pingLess(than: connection?.keepaliveInterval)
  }

  func connectionClosed() {
    eventLoop.assertInEventLoop()
    connection = nil
    calls = [:]
    upstream?.retire(self)
    moveWaiting()
    upstream?.turnEnded()
  }

  /// Moves the calls that have not been started to the next connection.
  private func moveWaiting() {
    let calls = waiting
    waiting = []
    for call in calls where call.sink != nil { upstream?.start(call) }
  }
}
