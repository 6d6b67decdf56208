package import MartletHTTP2
import MartletRPC
import MartletSockets
import NIOCore

/// One client's HTTP/2 connection: turns streams into calls. Confined to its event loop.
package final class ServerConnection: HTTP2Delegate, DrainableConnection {
  /// The tag of a stream whose call has ended: what still arrives on it is thrown away.
  static let endedTag = -1

  static let refusedStreamCode: UInt32 = 0x7
  static let cancelCode: UInt32 = 0x8

  let loop: RPCServerLoop
  /// Nil when the connection is closed.
  @exclusivity(unchecked) var http2: HTTP2Connection?
  let peer: ClientAddress
  /// See `ServerCall.peerCommonName`.
  let peerCommonName: String?
  let identity: PeerIdentity?
  /// The user of the first call with a valid token; empty before that.
  @exclusivity(unchecked) var tokenUser: [UInt8] = []
  let listener: ListenerRole
  let relayed = RelayedBytes()
  /// In nanoseconds of the loop's clock.
  let openingTime: UInt64 = NIODeadline.now().uptimeNanoseconds
  /// Nil when the client has an identity, or needs none.
  let restriction: AnonymousAccess?
  /// The longest request message, decompressed.
  let messageBytesMax: Int
  /// The `:authority` of the connection's first call; others keep their own.
  @exclusivity(unchecked) private var authorityBytes: [UInt8] = []
  /// Bytes of unfinished messages and of plain HTTP requests held for all streams together.
  @exclusivity(unchecked) var partialBytes = 0 {
    didSet { loop.partialBytes += partialBytes - oldValue }
  }
  /// Requests that wait until the client has read enough of its responses.
  @exclusivity(unchecked) var held = HeldRequests()
  /// Whether the connection is in the loop's `dirtyConnections`.
  @exclusivity(unchecked) var isDirty = false

  init(
    loop: RPCServerLoop,
    listener: ListenerRole,
    peer: String,
    identity: PeerIdentity?,
    restriction: AnonymousAccess? = nil
  ) {
    self.restriction = restriction
    messageBytesMax = restriction?.messageBytesMax ?? loop.configuration.messageBytesMax
    self.loop = loop
    self.listener = listener
    self.peer = ClientAddress(peer)
    peerCommonName = identity?.userName
    self.identity = identity
  }

  /// Makes the channel handler of a connection and enters the connection in the loop's table.
  static func start(
    on loop: RPCServerLoop,
    channel: any Channel,
    listener: ListenerRole,
    peer: String,
    identity: PeerIdentity?,
    restriction: AnonymousAccess?
  ) -> HTTP2Connection {
    let connection = ServerConnection(
      loop: loop,
      listener: listener,
      peer: peer,
      identity: identity,
      restriction: restriction
    )
    let http2 = HTTP2Connection(
      role: .server,
      configuration: restriction?.limit(loop.http2Configuration) ?? loop.http2Configuration,
      delegate: connection
    )
    connection.http2 = http2
    loop.enter(connection, channel)
    return http2
  }

  /// Whether the connection holds more than its share of bytes while the event loop as a whole
  /// holds too many.
  var holdsTooMuch: Bool {
    loop.partialBytes > loop.configuration.partialBytesMax
      && partialBytes > loop.configuration.partialBytesPerConnectionMax
  }

  var heldBytes: Int { (http2?.heldBytes(requestBytesMax: messageBytesMax) ?? 0) + relayed.weight }

  var use: ConnectionUse {
    // A certificate counts only from the first call. Leaked clients reconnect without one, and would evict each other forever.
    let certified: String = authorityBytes.isEmpty ? "" : peerCommonName ?? ""
    return ConnectionUse(
      peer: peer.text,
      user: tokenUser.isEmpty ? [UInt8](certified.utf8) : tokenUser,
      isIdle: http2?.liveStreamCount == 0,
      openingTime: openingTime
    )
  }

  var authority: String { String(decoding: authorityBytes, as: UTF8.self) }

  package func turnEnded() {
    loop.turnTime = 0
    if !held.isEmpty { scheduleHeldCheck() }
  }

  package func goAwayReceived(lastStreamID: Int32, errorCode: UInt32) {
    // The client opens no more streams; those that run are answered as usual.
  }

  package func connectionClosed(_ reason: HTTP2CloseReason) {
    http2 = nil
    partialBytes = 0
    if case .abuse(let abuse) = reason {
      loop.cutOffs?.note("\(peer) was disconnected: \(abuse.explanation)")
    }
    loop.turnTime = 0
    if isDirty { loop.dirtyConnections.removeAll { $0 === self } }
    loop.leave(self)
  }

  func drain() {
    http2?.shutdownGracefully()
  }

  func closeNow() {
    http2?.closeNow()
  }

  package func streamWritable(_ stream: HTTP2Stream) {
    if !held.isEmpty { scheduleHeldCheck() }
    guard stream.tag > 0 else { return }
    let slot = loop.slots[stream.tag - 1]
    if slot.heldCreditBytes > 0 {
      http2?.consume(stream, slot.heldCreditBytes)
      slot.heldCreditBytes = 0
    }
    loop.becameWritable(slot)
    if stream.tag > 0, let request = loop.slots[stream.tag - 1].http { request.becameWritable() }
  }

  package func streamClosed(_ stream: HTTP2Stream, errorCode: UInt32) {
    if !held.isEmpty { scheduleHeldCheck() }
    guard stream.tag > 0 else { return }
    loop.clientGone(loop.slots[stream.tag - 1])
  }

  /// Keeps the authority of the connection's first call, and returns whether `bytes` are the same.
  func isUsualAuthority(_ bytes: UnsafeRawBufferPointer) -> Bool {
    if authorityBytes.isEmpty { authorityBytes = [UInt8](bytes) }
    return authorityBytes.withUnsafeBytes { $0.isEqual(to: bytes) }
  }
}
