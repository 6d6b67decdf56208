import MartletInternalProto
import MartletJSON
import MartletProto
import MartletRPC
import MartletRPCServer
import NIOCore
import NIOEmbedded

// The libFuzzer target for WebSockets. Its input is the head of an HTTP request, and the client's frames.

private let services: [ServiceDescriptor] = [.kv, .lease, .watch]

/// Records the requests of every method, and responds to each with an empty message.
private final class Recorder: ServiceDispatcher, @unchecked Sendable {
  static let methods: [MethodInfo] = services.flatMap(MethodInfo.all)
  static let shared = Recorder()

  var requests: [[UInt8]] = []
  var openStreams: Int = 0

  func start(_ method: Int, _ call: ServerCall) {
    openStreams += 1
  }

  func receive(_ method: Int, _ message: UnsafeRawBufferPointer, _ call: ServerCall, _: Arena) {
    requests.append(Array(message))
    if Self.methods[method].requestStreaming { call.send { _ in } } else { call.respond { _ in } }
  }

  func halfClose(_ method: Int, _ call: ServerCall) {
    openStreams -= 1
    call.finish(.ok)
  }

  func cancel(_ method: Int, _ call: ServerCall) {
    openStreams -= 1
  }
}

/// Admits one session, so that a session which keeps its share is noticed.
private let gateway: JSONGatewayHandler = {
  let server = RPCServer(group: SingleThread.shared.eventLoop)
  server.loops[0].register(Recorder.shared)
  var limits = GatewayLimits()
  limits.callsMax = 2
  return JSONGatewayHandler(services: services, server: server, limits: limits)
}()

private struct Session: Equatable {
  var requests: [[UInt8]] = []
  var sent: [UInt8] = []

  /// With `pauses`, the server handles each piece before the next arrives.
  init(_ request: HTTPRequest, pieces: [[UInt8]], pauses: Bool) throws {
    let thread: SingleThread = .shared
    let channel = EmbeddedChannel(loop: thread.eventLoop)
    channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
    try WebSocketSession(gateway: gateway, request: request).start(on: channel)
    for piece in pieces where channel.isActive {
      channel.pipeline.fireChannelRead(ByteBuffer(bytes: piece))
      if pauses { thread.run() }
    }
    thread.run()
    requests = Recorder.shared.requests
    while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
      sent += bytes.readableBytesView
    }
    let isClosed: Bool = Conversation(sent, isClient: false).closePayload != nil
    require(channel.isActive != isClosed, "the connection does not end with a close frame")
    channel.close(promise: nil)
    thread.run()
    Recorder.shared.requests = []
  }
}

/// A session takes two shares, one for its frames and one for its call.
private func checkThatNothingIsLeft() {
  require(Recorder.shared.openStreams == 0, "a call outlives its connection")
  let shares: [GatewayLoad.Share?] = (0..<2).map { _ in gateway.load.admit(bodyBytes: 0) }
  require(!shares.contains { $0 == nil }, "a session keeps its share of the load")
}

/// The requests that a plain HTTP body with these lines would make.
private func requests(of method: MethodDescriptor, lines: [[UInt8]]) -> [[UInt8]] {
  var sequence = JSONMessageSequence(method.request, text: Array(lines.joined(separator: [10])))
  var found: [[UInt8]] = []
  while let message = try? sequence.next() { found.append(message) }
  return method.isClientStreaming ? found : Array(found.prefix(1))
}

private func check(_ session: Session, of request: HTTPRequest, client: Conversation) {
  let server = Conversation(session.sent, isClient: false)
  require(!server.isViolation && server.rest.isEmpty, "the server violates the protocol")
  let hasClientEnded: Bool = client.isViolation || client.closePayload != nil
  require(!hasClientEnded || server.closePayload != nil, "the connection stays open")
  if !hasClientEnded, client.rest.isEmpty, let payload = server.closePayload {
    // Only NIO's decoder rejects a control frame whose length has a longer form than necessary.
    require(payload == [3, 0xE8] || payload.dropFirst(2).starts(with: "control".utf8), "an error")
  }

  let methods: [MethodDescriptor] = services.flatMap(\.methods)
  guard let method = methods.first(where: { $0.jsonRoutes.contains(request.path) }) else {
    return require(session.requests.isEmpty, "a call without a route")
  }
  // Each message may have a byte order mark, unlike each line of a body.
  guard !client.messages.joined().contains(0xEF) else { return }
  let expected: [[UInt8]] = requests(of: method, lines: client.messages)
  // At the end of the connection, white space stands for an empty request, as it does in a body.
  let isBlank: Bool = client.messages.joined().allSatisfy { [9, 10, 13, 32].contains($0) }
  let allowed: [[UInt8]] =
    isBlank && !client.messages.isEmpty && !method.isClientStreaming ? [[]] : expected
  require(allowed.starts(with: session.requests), "a request that the client did not send")
  guard server.closePayload == nil else { return }
  require(session.requests == expected, "a request is lost")
  require(server.messages.count == expected.count, "a response is lost")
}

/// Removes the head, and returns its request if the handshake succeeds.
private func handshake(_ input: inout ArraySlice<UInt8>) -> HTTPRequest? {
  guard let end = input.firstRange(of: [10, 10])?.upperBound else { return nil }
  var bytes = ByteBuffer(bytes: input[..<end])
  input = input[end...]
  var reader = HTTP1Reader()
  reader.append(&bytes)
  guard case .head(let head) = try? reader.next() else { return nil }
  var request = HTTPRequest(
    method: head.method,
    target: head.target,
    headers: head.fields,
    body: [],
    peer: ""
  )
  request.canTunnel = true
  guard WebSocketHandshake.isAsked(for: request) else { return nil }
  return WebSocketHandshake.response(to: request) { _ in }.status == 101 ? request : nil
}

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzWebSocket(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  var input = ArraySlice(UnsafeBufferPointer(start: data, count: size))
  guard let request = handshake(&input) else { return 0 }
  let bytes = Array(input)
  let client = Conversation(bytes, isClient: true)
  do {
    let whole = try Session(request, pieces: [bytes], pauses: false)
    let split = try Session(request, pieces: pieces(of: bytes), pauses: false)
    require(whole == split, "the session depends on the pieces")
    check(whole, of: request, client: client)
    check(
      try Session(request, pieces: pieces(of: bytes), pauses: true),
      of: request,
      client: client
    )
  } catch {
    fatalError("\(error)")
  }
  checkThatNothingIsLeft()
  return 0
}
