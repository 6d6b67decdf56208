import MartletHTTP2
import MartletMembership
import MartletRPC
import NIOCore

/// One connection of a link. Confined to the link's event loop.
final class LinkConnection: ClientCallDelegate, @unchecked Sendable {
  private weak var owner: PeerLink?
  private let eventLoop: any EventLoop
  let url: ServerURL
  private(set) var connection: ClientLoopConnection?
  var call: CallID?
  /// Whether the peer may send messages on this connection; see `ReturnStreams`.
  var isPaired = false
  /// A reference to itself until the connection is closed, since the connection does not retain its
  /// delegate.
  private var kept: LinkConnection?

  init(owner: PeerLink, url: ServerURL, on eventLoop: any EventLoop) {
    self.eventLoop = eventLoop
    self.owner = owner
    self.url = url
  }

  func hold(_ connection: ClientLoopConnection) {
    eventLoop.assertInEventLoop()
    self.connection = connection
    kept = self
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    eventLoop.assertInEventLoop()
    owner?.received(message, on: self)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    eventLoop.assertInEventLoop()
    owner?.ended(end.status, on: self)
  }

  func callWritable(_ token: Int) {
    eventLoop.assertInEventLoop()
    owner?.writable(on: self)
  }

  func connectionClosed() {
    eventLoop.assertInEventLoop()
    connection = nil
    owner?.closed(self)
    kept = nil
  }
}
