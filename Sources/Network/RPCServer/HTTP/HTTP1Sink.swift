import MartletBase
import NIOCore

/// Answers one HTTP/1 request.
struct HTTP1Sink: HTTPSink {
  let channel: any Channel
  let head: HTTP1Head
  /// See `RPCServerConfiguration.httpPieceBytes`.
  let bufferBytes: Int
  /// Called on the event loop when the response has been sent. The argument says whether the
  /// connection may be kept.
  let onFinish: @Sendable (Bool) -> Void
  /// Called on the event loop to switch the connection to another protocol.
  let onTunnel: @Sendable (HTTPTunnel) throws -> Void

  /// Buffers grow in powers of two, and need space for the chunk's framing.
  private var pieceBytes: Int { bufferBytes - 16 }

  /// Whether a body of unknown length is sent in chunks. HTTP/1.0 has none: the body ends with the
  /// connection.
  private var isChunked: Bool { head.minorVersion > 0 }

  func send(
    status: Int,
    headers: [(name: String, value: String)],
    body: [UInt8]?
  ) async throws {
    let eventLoop = channel.eventLoop
    let isSent =
      eventLoop.inEventLoop
      ? sendNow(status: status, headers: headers, body: body)
      : eventLoop.flatSubmit { sendNow(status: status, headers: headers, body: body) }
    try await isSent.get()
  }

  func write(_ bytes: [UInt8]) async throws {
    try Task.checkCancellation()
    guard !bytes.isEmpty, head.method != "HEAD" else { return }
    for start in stride(from: 0, to: bytes.count, by: pieceBytes) {
      let piece = bytes[start...].prefix(pieceBytes)
      var buffer = ByteBufferAllocator().buffer(capacity: piece.count + 16)
      if isChunked, start == 0 { buffer.writeString("\(String(bytes.count, radix: 16))\r\n") }
      buffer.writeBytes(piece)
      if isChunked, piece.endIndex == bytes.count { buffer.writeString("\r\n") }
      try await channel.writeAndFlush(buffer).get()
    }
  }

  func end() async throws {
    try await channel.eventLoop.flatSubmit {
      let last = isChunked && head.method != "HEAD" ? "0\r\n\r\n" : ""
      return finish(ByteBuffer(string: last), keepAlive: isChunked && head.keepsAlive)
    }.get()
  }

  func abort() {
    channel.close(promise: nil)
  }

  func tunnel(
    headers: [(name: String, value: String)],
    to tunnel: @escaping HTTPTunnel
  ) async throws {
    let head = HTTP1Writer.head(version: 1, status: 101, fields: headers)
    try await channel.eventLoop.submit {
      channel.writeAndFlush(head, promise: nil)
      try onTunnel(tunnel)
    }.get()
  }

  /// Sends the whole answer when there is a `body`, else only its head. To be called on the event loop.
  @discardableResult
  func sendNow(
    status: Int,
    headers: [(name: String, value: String)],
    body: [UInt8]?,
    closes: Bool = false
  ) -> EventLoopFuture<Void> {
    var fields = headers.filter { $0 != HTTPResponse.closing }
    let isLast: Bool = closes || fields.count < headers.count
    let keepAlive = head.keepsAlive && !isLast && (body != nil || isChunked)
    fields.append(("date", HTTP1Writer.date()))
    if body == nil, isChunked { fields.append(("transfer-encoding", "chunked")) }
    if !keepAlive {
      // In HTTP/1.0, closing is the default.
      if head.minorVersion > 0 { fields.append(("connection", "close")) }
    } else if head.minorVersion == 0 {
      fields.append(("connection", "keep-alive"))
    }
    var buffer = HTTP1Writer.head(
      version: head.minorVersion,
      status: status,
      fields: fields,
      bodyBytes: body?.count ?? 0
    )
    guard let body else {
      channel.writeAndFlush(buffer, promise: nil)
      return channel.eventLoop.makeSucceededVoidFuture()
    }
    if head.method != "HEAD" { buffer.writeBytes(body) }
    return finish(buffer, keepAlive: keepAlive)
  }

  private func finish(_ bytes: ByteBuffer, keepAlive: Bool) -> EventLoopFuture<Void> {
    let onFinish = onFinish
    return channel.writeAndFlush(bytes).map { onFinish(keepAlive) }
  }
}
