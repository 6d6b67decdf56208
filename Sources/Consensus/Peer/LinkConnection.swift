import MartletHTTP2
import MartletMembership
import MartletRPC

/// One connection of a link.
final class LinkConnection: ClientCallDelegate, @unchecked Sendable {
  // Sendable so that a reference can be passed to the event loop; everything is used only there.

  private weak var owner: PeerLink?
  let url: ServerURL
  private(set) var connection: ClientLoopConnection?
  var call: CallID?
  /// Whether the peer may send messages on this connection; see `ReturnStreams`.
  var isPaired = false
  /// A reference to itself until the connection is closed, since the connection does not retain its
  /// delegate.
  private var kept: LinkConnection?

  init(owner: PeerLink, url: ServerURL) {
    self.owner = owner
    self.url = url
  }

  func hold(_ connection: ClientLoopConnection) {
    self.connection = connection
    kept = self
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    owner?.received(message, on: self)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    owner?.ended(end.status, on: self)
  }

  func callWritable(_ token: Int) {
    owner?.writable(on: self)
  }

  func connectionClosed() {
    connection = nil
    owner?.closed(self)
    kept = nil
  }
}
