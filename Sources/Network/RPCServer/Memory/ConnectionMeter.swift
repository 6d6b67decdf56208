import Glibc
import NIOCore
import Synchronization

/// The first handler of a connection: reports its traffic for the `MemoryGuard`, and knows its weight. Confined to its event loop.
final class ConnectionMeter: ChannelDuplexHandler {
  typealias InboundIn = ByteBuffer
  typealias OutboundIn = ByteBuffer

  private let loop: RPCServerLoop
  private var context: ChannelHandlerContext?
  /// The handler of the connection's protocol, until the channel is closed.
  var connection: (any DrainableConnection)?
  let start = NIODeadline.now()
  private var isStalled: Bool = false {
    didSet {
      guard isStalled != oldValue else { return }
      loop.configuration.memoryGuard?.stalledCount.add(isStalled ? 1 : -1, ordering: .relaxed)
    }
  }

  /// The buffers that fill behind a socket that takes no more, such as those of the JSON gateway.
  private static let backlogBytes = 256 << 10

  init(_ loop: RPCServerLoop) {
    self.loop = loop
  }

  var peer: SocketAddress? { context?.remoteAddress }

  /// About how much memory the connection holds, in bytes.
  var weight: Int {
    let unsent: Int = (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
    return MemoryPolicy.connectionBytes + (connection?.heldBytes ?? 0)
      + (unsent > 0 ? unsent + Self.backlogBytes : 0)
  }

  /// Closes the socket at once. The later handlers would wait for the client to read their last output.
  func close() {
    // A reset: the kernel would keep the unsent output for minutes, at the expense of this process's cgroup.
    let socket = context?.channel as? any SocketOptionProvider
    _ = socket?.setSoLinger(linger(l_onoff: 1, l_linger: 0))
    context?.close(promise: nil)
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    isStalled = self.context != nil && !context.channel.isWritable
    context.fireChannelWritabilityChanged()
  }

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    loop.meters[ObjectIdentifier(context.channel)] = self
    loop.noteTraffic(bytes: MemoryPolicy.connectionBytes)
  }

  func channelInactive(context: ChannelHandlerContext) {
    handlerRemoved(context: context)
    context.fireChannelInactive()
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    guard self.context.take() != nil else { return }
    isStalled = false
    connection = nil
    loop.meters[ObjectIdentifier(context.channel)] = nil
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    loop.noteTraffic(bytes: unwrapInboundIn(data).readableBytes)
    context.fireChannelRead(data)
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    context.fireChannelReadComplete()
    // A task would run only after all readable connections have had their turn.
    if loop.awaitsRelief { loop.relieveMemory() }
  }

  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    // A closed channel may have lost the handlers that encode its output.
    if self.context != nil { loop.noteTraffic(bytes: unwrapOutboundIn(data).readableBytes) }
    context.write(data, promise: promise)
  }
}
