import MartletRPCServer
import NIOCore
import NIOWebSocket
import Synchronization

/// A call over a WebSocket, as in etcd's gateway: the client's messages are the body of a request,
/// and each line of the response is sent as a text message. The session ends when either side has
/// ended.
struct WebSocketSession {
  let gateway: JSONGatewayHandler
  let request: HTTPRequest

  /// Call this on the channel's event loop.
  func start(on channel: any Channel) throws {
    let share: GatewayLoad.Share? = gateway.load.admit(bodyBytes: 0)
    var work: Task<Void, Never>?
    let body: HTTPRequestBody = try WebSocketHandler.install(
      on: channel,
      messageBytesMax: GatewayLimits.messageBytesMax
    ) {
      share?.hold(bodyBytes: $0) == true
    } onClose: { hasMessages in
      // As in etcd, a put takes effect although its client closes at once. A lock must not be granted then.
      if !hasMessages || gateway.waitsForEvent(path: request.path) { work?.cancel() }
    }
    guard share != nil else {
      return channel.writeAndFlush(WebSocketFault.overloaded.frame, promise: nil)
    }
    work = Task { await answer(body, on: channel) }
  }

  private func answer(_ body: HTTPRequestBody, on output: any Channel) async {
    var call = request
    call.method = "POST"
    call.arriving = body
    if let token = WebSocketHandshake.token(of: request) {
      call.headers.removeAll { $0.name == "authorization" }
      call.headers.append(("authorization", token))
    }
    let messages = WebSocketMessages(output: output)
    do {
      switch await gateway.answer(call).body {
      case .bytes(let bytes): try await messages.write(bytes + [WebSocketMessages.lineEnd])
      case .stream(let produce):
        try await produce(messages)
        try await messages.end()
      case .tunnel: break
      }
      output.writeAndFlush(WebSocketFault.done.frame, promise: nil)
    } catch {
      output.close(promise: nil)
    }
  }
}

/// Sends each line as a text message. A line that is written in pieces is sent in as many fragments. Only one
/// task may write at a time.
private final class WebSocketMessages: HTTPBodyWriter {
  static let lineEnd = UInt8(ascii: "\n")

  private let output: any Channel
  /// Whether the last line was sent only in part.
  private let isWithinLine = Atomic(false)

  init(output: any Channel) {
    self.output = output
  }

  func write(_ bytes: [UInt8]) async throws {
    var rest = bytes[...]
    while !rest.isEmpty {
      let end = rest.firstIndex(of: Self.lineEnd)
      try await send(rest[..<(end ?? rest.endIndex)], isLast: end != nil)
      rest = end.map { rest[($0 + 1)...] } ?? []
    }
  }

  /// Ends the last message, if it is incomplete.
  func end() async throws {
    try await send([], isLast: true)
  }

  private func send(_ fragment: ArraySlice<UInt8>, isLast: Bool) async throws {
    let isContinued = isWithinLine.exchange(!isLast, ordering: .relaxed)
    guard isContinued || !fragment.isEmpty else { return }
    try Task.checkCancellation()
    let opcode: WebSocketOpcode = isContinued ? .continuation : .text
    let frame = WebSocketFrame(fin: isLast, opcode: opcode, data: ByteBuffer(bytes: fragment))
    try await output.writeAndFlush(frame).get()
  }
}
