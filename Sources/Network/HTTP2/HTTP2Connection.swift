package import NIOCore

/// An HTTP/2 connection as the last handler of a channel's pipeline: bytes of the socket on one
/// side, a delegate on the other. Confined to the channel's event loop.
///
/// Frames are gathered in one buffer, which is written once per read turn or tick of the event loop. (A read
/// turn is everything between the first `channelRead` and `channelReadComplete`.) While the socket is not
/// writable, nothing is framed: bodies wait in their streams' buffers.
package final class HTTP2Connection: ChannelInboundHandler {
  package typealias InboundIn = ByteBuffer
  package typealias OutboundOut = ByteBuffer

  let role: HTTP2Role
  let configuration: HTTP2Configuration
  private var delegate: (any HTTP2Delegate)?
  /// nil before the start and after the end.
  private(set) var session: HTTP2Session?
  private var context: ChannelHandlerContext?
  var eventLoop: (any EventLoop)?
  private var output = ByteBuffer()
  private var isInTurn = false
  private var isFlushing = false
  private var isFlushScheduled = false
  private var expectsFlush: Bool = false
  private var isWritable = true
  private var isClosing = false
  private var timer: Scheduled<Void>?
  private var timerDeadline = NIODeadline.distantFuture

  /// The size of the output buffer that a connection keeps while it is idle, in bytes.
  static let outputBytesKept = 8 << 10
  /// The size of the output buffer when there is more to send, in bytes. With the overhead of TLS, that still fits into the
  /// 64 KiB of its buffer, and of a TCP segment before offloading.
  static let outputBytesMax = 63 << 10
  /// The most bytes written before other connections of the event loop get their turn. The socket of a peer
  /// that reads as fast as we write never fills, so it sets no limit.
  static let turnBytesMax = 512 << 10

  /// The connection keeps its delegate until after `connectionClosed`. It starts when it is added to
  /// an active channel, or when its channel becomes active.
  package init(
    role: HTTP2Role,
    configuration: HTTP2Configuration = .default,
    delegate: any HTTP2Delegate
  ) {
    self.role = role
    self.configuration = configuration
    self.delegate = delegate
  }

  package func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    eventLoop = context.eventLoop
    if context.channel.isActive { start(context) }
  }

  package func channelActive(context: ChannelHandlerContext) {
    start(context)
    context.fireChannelActive()
  }

  private func start(_ context: ChannelHandlerContext) {
    guard let delegate else { return }
    self.delegate = nil
    isWritable = context.channel.isWritable
    session = HTTP2Session(
      role: role,
      configuration: configuration,
      delegate: delegate,
      now: context.eventLoop.now
    )
    pull()
  }

  package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard let session, !isClosing else { return }
    isInTurn = true
    let now = context.eventLoop.now
    unwrapInboundIn(data).withUnsafeReadableBytes { session.receive($0, now: now) }
  }

  package func channelReadComplete(context: ChannelHandlerContext) {
    if isInTurn {
      session?.turnEnded()
      isInTurn = false
      pull()
    }
    context.fireChannelReadComplete()
  }

  package func channelWritabilityChanged(context: ChannelHandlerContext) {
    isWritable = context.channel.isWritable
    if isWritable { pull() }
    context.fireChannelWritabilityChanged()
  }

  package func channelInactive(context: ChannelHandlerContext) {
    end(.peerClosed)
    context.fireChannelInactive()
  }

  package func errorCaught(context: ChannelHandlerContext, error: any Error) {
    // After an error the socket cannot be used. The delegate hears of it as `peerClosed`.
    context.close(promise: nil)
  }

  package func handlerRemoved(context: ChannelHandlerContext) {
    end(.peerClosed)
    self.context = nil
  }

  /// Writes what is waiting, at the end of the read turn if one is in progress, else in the next
  /// tick of the event loop. Every method that sends calls it, so delegates need not.
  package func flush() {
    self.eventLoop?.assertInEventLoop()
    guard !isInTurn, !isFlushing, !isFlushScheduled, !expectsFlush, let eventLoop else { return }
    isFlushScheduled = true
    eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      self.isFlushScheduled = false
      self.pull()
    }
  }

  /// Promises a call of `flushNow` in this tick of the event loop, so that `flush` need not schedule a task until then.
  package func expectFlush() {
    expectsFlush = true
  }

  /// Writes at once what is waiting; for the end of a batch of answers from another thread. Without effect
  /// inside a read turn, at whose end everything is written.
  package func flushNow() {
    eventLoop?.assertInEventLoop()
    expectsFlush = false
    guard !isInTurn else { return }
    pull()
  }

  /// Frames and writes until nothing is left, the socket takes no more, or `turnBytesMax` is reached.
  private func pull() {
    guard let session, let context, !isFlushing, !session.isReceiving, !session.isProducing else {
      return
    }
    isFlushing = true
    let now = context.eventLoop.now
    var room =
      session.bufferedBytes < Self.outputBytesKept ? Self.outputBytesKept : Self.outputBytesMax
    var total = 0
    while session.isDirty || session.isOutputFull, isWritable || session.ending != nil {
      guard total < Self.turnBytesMax || session.ending != nil else {
        isFlushing = false
        flush()
        return scheduleTimer()
      }
      output.clear(minimumCapacity: room)
      let written = output.writeWithUnsafeMutableBytes(minimumWritableBytes: room) {
        session.produce(into: UnsafeMutableRawBufferPointer(rebasing: $0[..<room]), now: now)
      }
      total += written
      if written > 0 { context.writeAndFlush(wrapOutboundOut(output), promise: nil) }
      session.deliverWritable()
      if session.isOutputFull { room = Self.outputBytesMax }
    }
    if room > Self.outputBytesKept { output = ByteBuffer() }
    isFlushing = false
    let isSent = !session.isDirty && !session.isOutputFull
    if session.isFinished && (isSent || session.ending != nil) {
      finish()
    } else {
      scheduleTimer()
    }
  }

  /// The session has ended and its last output was written: closes our direction of the socket, gives the
  /// peer time to read, then closes the socket.
  private func finish() {
    guard !isClosing, let session, let context else { return }
    isClosing = true
    timer?.cancel()
    timer = nil
    session.close(.finished)
    self.session = nil
    closeChannel(in: configuration.lastWriteTimeout)
    let closed = context.eventLoop.makePromise(of: Void.self)
    closed.futureResult.assumeIsolatedUnsafeUnchecked().whenComplete { _ in
      self.closeChannel(in: self.configuration.lingerTimeout)
    }
    context.close(mode: .output, promise: closed)
  }

  private func closeChannel(in time: TimeAmount) {
    guard let context else { return }
    timer?.cancel()
    timer = context.eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: time) {
      self.context?.close(promise: nil)
    }
  }

  /// The channel is gone.
  private func end(_ reason: HTTP2CloseReason) {
    isClosing = true
    timer?.cancel()
    timer = nil
    guard let session else {
      // The session never started, so the delegate hears only of the end.
      let unstarted = delegate
      delegate = nil
      unstarted?.connectionClosed(reason)
      return
    }
    guard !session.isReceiving, !session.isProducing else {
      // A delegate closed the channel from within a call of nghttp2, which must return first.
      eventLoop?.assumeIsolatedUnsafeUnchecked().execute { self.end(reason) }
      return
    }
    session.close(reason)
    self.session = nil
  }

  /// Sets the timer for the session's next deadline. A timer that is set for an earlier time stays: when it
  /// fires, it is set again.
  private func scheduleTimer() {
    guard let session, let eventLoop, !isClosing, let next = session.nextDeadline else { return }
    guard timer == nil || next < timerDeadline else { return }
    timer?.cancel()
    timerDeadline = next
    timer = eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(deadline: next) {
      self.timer = nil
      guard let session = self.session else { return }
      session.timePassed(now: eventLoop.now)
      self.pull()
      self.scheduleTimer()
    }
  }
}
