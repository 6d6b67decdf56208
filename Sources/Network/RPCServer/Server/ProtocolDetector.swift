import MartletSockets
import NIOCore

/// Looks at the first bytes of a connection: HTTP/2's preface leads to gRPC, anything else to
/// HTTP/1. Confined to the connection's event loop.
final class ProtocolDetector: ChannelInboundHandler, RemovableChannelHandler, DrainableConnection {
  typealias InboundIn = ByteBuffer
  typealias InboundOut = ByteBuffer

  /// The start of the preface that no HTTP/1.1 request has.
  private static let preface = [UInt8]("PRI * HTTP/2.0".utf8)

  private let loop: RPCServerLoop
  private let listener: ListenerRole
  /// Whether the user that a certificate names may have this connection.
  private let admitsUser: (any Channel, String) -> Bool
  private let openingTime: UInt64 = NIODeadline.now().uptimeNanoseconds
  private var identity: PeerIdentity?
  /// Nil when the client has an identity, or needs none.
  private var restriction: AnonymousAccess?
  /// Whether the client has been rejected. Its input is discarded, because closing a socket with unread
  /// input could destroy the response.
  private var isRejected = false
  private var gathered = ByteBuffer()
  private var timeout: Scheduled<Void>?
  private var channel: (any Channel)?

  init(
    loop: RPCServerLoop,
    listener: ListenerRole,
    admitsUser: @escaping (any Channel, String) -> Bool
  ) {
    self.loop = loop
    self.listener = listener
    self.admitsUser = admitsUser
    restriction = listener.anonymousAccess
  }

  func handlerAdded(context: ChannelHandlerContext) {
    let channel = context.channel
    self.channel = channel
    loop.enter(self, channel)
    timeout = context.eventLoop.scheduleTask(in: loop.configuration.firstBytesTimeout) {
      channel.close(promise: nil)
    }
  }

  var heldBytes: Int { gathered.readableBytes }

  var use: ConnectionUse {
    let peer: String = channel?.remoteAddress?.text ?? ""
    return ConnectionUse(peer: peer, user: [], isIdle: false, openingTime: openingTime)
  }

  func drain() {
    closeNow()
  }

  func closeNow() {
    channel?.close(promise: nil)
  }

  func channelInactive(context: ChannelHandlerContext) {
    timeout?.cancel()
    context.fireChannelInactive()
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    context.close(promise: nil)
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if let identity = event as? PeerIdentity {
      self.identity = identity
      restriction = nil
      if let user = identity.userName, !admitsUser(context.channel, user) {
        isRejected = true
        context.close(promise: nil)
      }
    } else {
      context.fireUserInboundEventTriggered(event)
    }
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard !isRejected else { return }
    var bytes = unwrapInboundIn(data)
    gathered.writeBuffer(&bytes)
    let seen = gathered.readableBytesView.prefix(Self.preface.count)
    guard Self.preface.starts(with: seen) else {
      hand(context, isHTTP2: false)
      return
    }
    if seen.count == Self.preface.count { hand(context, isHTTP2: true) }
  }

  private func hand(_ context: ChannelHandlerContext, isHTTP2: Bool) {
    if let restriction, !isHTTP2 {
      isRejected = true
      gathered = ByteBuffer()
      context.writeAndFlush(NIOAny(restriction.http1Response), promise: nil)
      return
    }
    timeout?.cancel()
    restriction?.limitLifetime(of: context.channel)
    let peer = context.channel.remoteAddress?.text ?? ""
    let pipeline = context.pipeline.syncOperations
    do {
      if isHTTP2 {
        try pipeline.addHandler(
          ServerConnection.start(
            on: loop,
            channel: context.channel,
            listener: listener,
            peer: peer,
            identity: identity,
            restriction: restriction
          )
        )
      } else {
        try pipeline.addHandler(
          HTTP1Handler(loop: loop, listener: listener, peer: peer, identity: identity)
        )
      }
    } catch {
      context.close(promise: nil)
      return
    }
    loop.leave(self)
    let bytes = gathered
    gathered = ByteBuffer()
    context.fireChannelRead(wrapInboundOut(bytes))
    pipeline.removeHandler(context: context, promise: nil)
  }
}
