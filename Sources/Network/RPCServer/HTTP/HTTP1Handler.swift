import MartletRPC
import NIOCore

/// Serves plain HTTP/1 on one connection, one request at a time. Confined to its event loop.
final class HTTP1Handler: ChannelDuplexHandler, DrainableConnection {
  typealias InboundIn = ByteBuffer
  typealias OutboundIn = ByteBuffer
  typealias OutboundOut = ByteBuffer

  private enum State {
    /// Between requests, or in the head of one.
    case idle
    case readingBody(HTTP1Head, [UInt8])
    /// The body is too long: the rest is discarded, and then an error is sent.
    case skippingBody(HTTP1Head)
    case answering
    /// A response that needs no handler, such as a rejection, is being sent.
    case refusing
    /// The request is answered while its body arrives.
    case exchanging(HTTPRequestBody)
    /// The connection has switched to another protocol, which later handlers serve.
    case tunnel
    /// The response was sent before its request had ended, and the rest of the request is
    /// discarded. Closing at once would reset the connection, and the client would lose the
    /// response.
    case lingering
    case closed
  }

  private let loop: RPCServerLoop
  private let configuration: RPCServerConfiguration
  private let handler: (any HTTPHandler)?
  private let peer: String
  private let identity: PeerIdentity?
  private let isSecure: Bool
  private let openingTime: UInt64 = NIODeadline.now().uptimeNanoseconds
  private var state = State.idle
  /// The work on the latest request that was given to the handler.
  private var work: Task<Void, Never>?
  /// The head of the latest request.
  private var latestHead: HTTP1Head?
  private var reader = HTTP1Reader()
  private var deadline: ConnectionDeadline?
  private var channel: (any Channel)?
  /// Bytes that have arrived of the body in `.exchanging`, and have not been read by the handler.
  private var unreadBytes = 0
  /// Bytes that have arrived since the last response.
  private var requestBytes = 0
  private let relayed = RelayedBytes()
  private var isReadHeld = false
  /// Whether the client has closed its side of the connection.
  private var isInputClosed = false
  /// Whether `takeParts` is running. It continues by itself when a request is answered at once.
  private var isTakingParts = false
  /// Whether requests that have arrived are left to a later turn of the event loop.
  private var isTurnOver = false

  /// How long the rest of a request is read after its response was sent.
  private static let lingerTimeout = TimeAmount.seconds(5)
  /// Reading pauses while this many bytes of later requests wait for the response to the current
  /// one.
  private static let waitingBytesHigh = 64 << 10
  /// How many requests of one connection are answered in one turn of the event loop.
  private static let turnRequestsMax = 16

  init(loop: RPCServerLoop, listener: ListenerRole, peer: String, identity: PeerIdentity?) {
    self.identity = listener.identifiesHTTPClients ? identity : nil
    self.loop = loop
    configuration = loop.configuration
    handler = listener.httpHandler
    isSecure = listener.isSecure
    self.peer = peer
  }

  /// A stream of messages keeps buffers of the size of its longest one.
  var heldBytes: Int { min(requestBytes, 2 * configuration.httpBodyBytesMax) + relayed.weight }

  var use: ConnectionUse {
    let isIdle: Bool = if case .idle = state { !reader.isWithinRequest } else { false }
    let user: [UInt8] = [UInt8]((identity?.commonName ?? "").utf8)
    return ConnectionUse(peer: peer, user: user, isIdle: isIdle, openingTime: openingTime)
  }

  func drain() {
    switch state {
    case .idle, .lingering, .tunnel: closeNow()
    case .readingBody, .skippingBody, .answering, .refusing, .exchanging, .closed: break
    }
  }

  func closeNow() {
    channel?.close(promise: nil)
  }

  func handlerAdded(context: ChannelHandlerContext) {
    channel = context.channel
    deadline = ConnectionDeadline(context.channel)
    loop.enter(self, context.channel)
    // Some clients, such as `nc -N`, close their side after the request and still expect the
    // response. The option fails for channels that cannot stay half open; those clients get what
    // can be answered before the close.
    try? context.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
    // The first request is already in progress: its first bytes led to the choice of this handler.
    deadline?.set(in: configuration.requestArrivalTimeout)
  }

  func channelInactive(context: ChannelHandlerContext) {
    deadline?.cancel()
    giveUp()
    state = .closed
    context.fireChannelInactive()
  }

  /// Cancels the work on a request whose response is no longer awaited.
  private func giveUp() {
    work?.cancel()
    if case .exchanging(let body) = state { body.end() }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    context.close(promise: nil)
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if let event = event as? ChannelEvent, event == .inputClosed {
      isInputClosed = true
      // Otherwise there are requests left that came before the end.
      if !isTurnOver { inputEnded(context) }
    } else {
      context.fireUserInboundEventTriggered(event)
    }
  }

  private func inputEnded(_ context: ChannelHandlerContext) {
    switch state {
    case .answering:
      // A disconnected client is indistinguishable from one that has half-closed, and must not be
      // granted a lock.
      if let latestHead, handler?.waitsForEvent(request(latestHead, [])) == true {
        giveUp()
        return context.close(promise: nil)
      }
    case .refusing:
      break
    case .exchanging(let body):
      body.end()
    case .idle, .readingBody, .skippingBody:
      // An incomplete request is answered too, with an error.
      return reader.isWithinRequest ? refuse(.malformed, context) : context.close(promise: nil)
    case .tunnel, .lingering, .closed:
      return context.close(promise: nil)
    }
    deadline?.set(in: configuration.halfClosedTimeout)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    var bytes = unwrapInboundIn(data)
    requestBytes += bytes.readableBytes
    switch state {
    case .tunnel: return context.fireChannelRead(data)
    case .lingering, .closed: return
    case .idle, .readingBody, .skippingBody, .answering, .refusing, .exchanging: break
    }
    reader.append(&bytes)
    takeParts(context)
  }

  /// Handles what has arrived, up to a request that is not answered at once.
  private func takeParts(_ context: ChannelHandlerContext) {
    guard !isTakingParts else { return }
    isTakingParts = true
    var requestsLeft = Self.turnRequestsMax
    do throws(HTTP1Refusal) {
      while isTaking, requestsLeft > 0, let part = try reader.next() {
        if case .end = part { requestsLeft -= 1 }
        take(part, context)
      }
    } catch {
      refuse(error, context)
    }
    isTakingParts = false
    if requestsLeft == 0, isTaking {
      takePartsLater(context)
    } else if isInputClosed, isTaking || isAnswering {
      inputEnded(context)
    }
  }

  /// Lets the other connections of the event loop have their turn.
  private func takePartsLater(_ context: ChannelHandlerContext) {
    guard !isTurnOver else { return }
    isTurnOver = true
    let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
    context.eventLoop.execute {
      let (handler, context) = bound.value
      handler.isTurnOver = false
      handler.takeParts(context)
      handler.readOn(context)
    }
  }

  /// Whether more input can be handled: a complete request is answered before the next one is parsed.
  private var isTaking: Bool {
    switch state {
    case .idle, .readingBody, .skippingBody, .exchanging: true
    case .answering, .refusing, .tunnel, .lingering, .closed: false
    }
  }

  private var isAnswering: Bool { if case .answering = state { true } else { false } }

  private func take(_ part: HTTP1Reader.Part, _ context: ChannelHandlerContext) {
    switch part {
    case .head(let head):
      latestHead = head
      deadline?.set(in: configuration.requestArrivalTimeout)
      begin(head, context)
    case .body(let bytes):
      takeBody(bytes)
    case .end:
      deadline?.clear()
      answerRequest(context)
    }
  }

  private func begin(_ head: HTTP1Head, _ context: ChannelHandlerContext) {
    var isEmpty = false
    var isTooLarge = false
    if case .counted(let count) = head.framing {
      isEmpty = count == 0
      isTooLarge = count > configuration.httpBodyBytesMax
    }
    if let expectation = head.expectation, !expectation.isEmpty {
      guard expectation == "100-continue" else {
        return answerAndClose(head, status: 417, context)
      }
      if isTooLarge { return answerAndClose(head, status: 413, context) }
      if !isEmpty, head.minorVersion > 0 {
        let go = ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n")
        context.writeAndFlush(wrapOutboundOut(go), promise: nil)
      }
    }
    if !startExchange(context, head) { state = .readingBody(head, []) }
  }

  private func takeBody(_ bytes: ByteBuffer) {
    if case .exchanging(let body) = state {
      deadline?.clear()
      unreadBytes += bytes.readableBytes
      body.append(Array(bytes.readableBytesView))
      return
    }
    guard case .readingBody(let head, var body) = state else { return }
    // Releases the state's reference to the body, so that appending does not copy it. If the body is too
    // long, this state stays.
    state = .skippingBody(head)
    guard body.count + bytes.readableBytes <= configuration.httpBodyBytesMax else { return }
    body.append(contentsOf: bytes.readableBytesView)
    state = .readingBody(head, body)
    deadline?.set(in: configuration.requestArrivalTimeout)
  }

  /// Ends the connection because of an invalid request, with an error response unless another
  /// response is in progress.
  private func refuse(_ refusal: HTTP1Refusal, _ context: ChannelHandlerContext) {
    giveUp()
    switch state {
    case .idle, .readingBody, .skippingBody:
      context.writeAndFlush(wrapOutboundOut(HTTP1Writer.refusal(refusal)), promise: nil)
      linger(context)
    case .answering, .refusing, .exchanging, .tunnel, .lingering, .closed:
      state = .closed
      context.close(promise: nil)
    }
  }

  private func answerAndClose(_ head: HTTP1Head, status: Int, _ context: ChannelHandlerContext) {
    state = .lingering
    sink(head, context).sendNow(
      status: status,
      headers: [("content-length", "0")],
      body: [],
      closes: true
    )
    linger(context)
  }

  private func answerRequest(_ context: ChannelHandlerContext) {
    switch state {
    case .exchanging(let body):
      body.end()
      state = .answering
    case .skippingBody(let head):
      state = .refusing
      sink(head, context).sendNow(status: 413, headers: [("content-length", "0")], body: [])
    case .readingBody(let head, let body):
      let sink = sink(head, context)
      guard let handler else {
        state = .refusing
        sink.sendNow(status: 404, headers: [("content-length", "0")], body: [])
        return
      }
      var request = request(head, body)
      state = .answering
      guard handler.canRunInline(request) else {
        work = answer(request, with: handler, to: sink)
        return
      }
      request.exchange = InterceptedExchange(on: loop)
      handler.respondAtOnce(to: request) { [self, request] response in
        if let response, case .bytes(let body) = response.body {
          sink.sendNow(status: response.status, headers: response.completeHeaders(body), body: body)
        } else {
          work = answer(request, with: handler, to: sink, on: loop.taskExecutor)
        }
      }
    case .idle, .answering, .refusing, .tunnel, .lingering, .closed:
      context.close(promise: nil)
    }
  }

  private func sink(_ head: HTTP1Head, _ context: ChannelHandlerContext) -> HTTP1Sink {
    let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
    let bufferBytes: Int = configuration.httpPieceBytes
    return HTTP1Sink(channel: context.channel, head: head, bufferBytes: bufferBytes) { keepAlive in
      let (handler, context) = bound.value
      handler.finished(context, keepAlive)
    } onTunnel: { tunnel in
      let (handler, context) = bound.value
      try handler.start(tunnel, context)
    }
  }

  private func request(_ head: HTTP1Head, _ body: [UInt8]) -> HTTPRequest {
    var request = HTTPRequest(
      method: head.method,
      target: head.target,
      headers: head.fields,
      body: body,
      peer: peer,
      isSecure: isSecure
    )
    request.identity = identity
    request.relayed = relayed
    request.canTunnel = head.lists("upgrade", in: "connection")
    return request
  }

  /// Begins to answer a request whose body is still to arrive, if the handler wants that. Returns false if
  /// not.
  private func startExchange(_ context: ChannelHandlerContext, _ head: HTTP1Head) -> Bool {
    guard let handler, handler.answersWhileReading(method: head.method, path: head.path) else {
      return false
    }
    let body = makeBody(context)
    var request = request(head, [])
    request.arriving = body
    state = .exchanging(body)
    work = answer(request, with: handler, to: sink(head, context))
    return true
  }

  /// A body that lets reading from the connection continue when its reader has taken enough.
  private func makeBody(_ context: ChannelHandlerContext) -> HTTPRequestBody {
    let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
    let eventLoop = context.eventLoop
    unreadBytes = 0
    return HTTPRequestBody { count in
      eventLoop.execute {
        let (handler, context) = bound.value
        handler.unreadBytes = max(0, handler.unreadBytes - count)
        handler.readOn(context)
      }
    }
  }

  private func start(_ tunnel: HTTPTunnel, _ context: ChannelHandlerContext) throws {
    guard case .answering = state else { throw HTTPClientGone() }
    deadline?.clear()
    state = .tunnel
    try tunnel(context.channel)
    context.fireChannelRead(NIOAny(reader.takeRest()))
    if isInputClosed { inputEnded(context) }
    readOn(context)
  }

  private var mayRead: Bool {
    guard unreadBytes < HTTPRequestBody.unreadBytesHigh else { return false }
    return isTaking && !isTurnOver || reader.heldBytes < Self.waitingBytesHigh
  }

  private func readOn(_ context: ChannelHandlerContext) {
    guard isReadHeld, mayRead else { return }
    isReadHeld = false
    context.read()
  }

  func read(context: ChannelHandlerContext) {
    if mayRead {
      context.read()
    } else {
      isReadHeld = true
    }
  }

  /// Called when a response has been written.
  private func finished(_ context: ChannelHandlerContext, _ keepAlive: Bool) {
    unreadBytes = 0
    requestBytes = reader.heldBytes
    latestHead = nil
    switch state {
    case .exchanging(let body):
      body.end()
      linger(context)
      return
    case .lingering, .tunnel, .closed:
      return
    case .idle, .readingBody, .skippingBody, .answering, .refusing:
      state = .idle
    }
    guard keepAlive, !loop.isDraining else {
      // Closing at once would reset the connection, because of the bytes that were not handled.
      return reader.heldBytes > 0 ? linger(context) : context.close(promise: nil)
    }
    deadline?.set(in: configuration.httpIdleTimeout)
    takeParts(context)
    readOn(context)
  }

  /// Closes our side after the pending output, and reads the client's side to its end.
  private func linger(_ context: ChannelHandlerContext) {
    state = .lingering
    _ = reader.takeRest()
    readOn(context)
    deadline?.set(in: Self.lingerTimeout)
    let channel = context.channel
    let mode: CloseMode = isInputClosed ? .all : .output
    context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenComplete { _ in
      channel.close(mode: mode, promise: nil)
    }
  }
}
