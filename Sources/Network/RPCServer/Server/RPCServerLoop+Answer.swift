import MartletBase
import MartletHTTP2
package import MartletRPC
import NIOCore

/// The header blocks of answers.
enum ResponseHeaders {
  static let success = HeaderBlock.permanent([
    (":status", "200"), ("content-type", "application/grpc"),
  ])
  static let okTrailers = HeaderBlock.permanent([("grpc-status", "0")])

  /// The trailers of a call that ends with `status`.
  static func trailers(_ status: RPCStatus) -> HeaderBlock {
    status == .ok ? okTrailers : HeaderBlock(fields(status))
  }

  /// The only header block of a call that ends before anything else was sent.
  static func trailersOnly(
    _ status: RPCStatus,
    httpStatus: Int = 200,
    extra: [(name: String, value: String)] = []
  ) -> HeaderBlock {
    let head = [
      (name: ":status", value: String(httpStatus)),
      (name: "content-type", value: "application/grpc"),
    ]
    return HeaderBlock(head + fields(status) + extra)
  }

  private static func fields(_ status: RPCStatus) -> [(name: String, value: String)] {
    [
      ("grpc-status", String(status.code.rawValue)),
      ("grpc-message", StatusMessage.encode(status.message)),
    ]
  }
}

// The implementation of `ServerCall`'s methods. None has an effect on a call that has ended.
extension RPCServerLoop {
  /// Answers with one message and the status OK.
  func respond(_ id: CallID, _ body: (inout ByteWriter) -> Void) {
    guard let slot = runningSlot(id), !slot.sentHeaders, let connection = slot.connection,
      let stream = slot.stream, let http2 = connection.http2
    else {
      send(id, body)
      return finish(id, .ok)
    }
    touch(connection)
    closeSlot(slot)
    var length = 0
    http2.respond(
      stream,
      headers: ResponseHeaders.success,
      trailers: ResponseHeaders.okTrailers
    ) { writer in
      length = writeMessage(&writer, slot, body)
    }
    noteSent(slot, length)
    noteEnded(slot, .ok)
  }

  /// Answers with one message, which is encoded already and is not copied, and the status OK.
  func respond(_ id: CallID, message: SharedBytes) {
    send(id, message: message)
    finish(id, .ok)
  }

  /// Sends one message of a response stream.
  func send(_ id: CallID, _ body: (inout ByteWriter) -> Void) {
    guard let slot = runningSlot(id) else { return }
    var length = 0
    write(slot) { writer in length = writeMessage(&writer, slot, body) }
    noteSent(slot, length)
  }

  /// Sends one message of a response stream, which is encoded already and is not copied.
  func send(_ id: CallID, message: SharedBytes) {
    send(id, head: UnsafeRawBufferPointer(start: nil, count: 0), body: message)
  }

  /// Sends one message of a response stream, which consists of two parts. The second is not copied.
  func send(_ id: CallID, head: UnsafeRawBufferPointer, body: SharedBytes) {
    guard let slot = runningSlot(id) else { return }
    if interceptors.needsResponses {
      body.withUnsafeBytes { noteResponse(slot, head.isEmpty ? $0 : head) }
    }
    begin(slot, length: head.count + body.count, head)
    write(slot, body)
  }

  /// Begins a message, whose `length` bytes are then sent with `sendPart`.
  func beginMessage(_ id: CallID, length: Int) {
    guard let slot = runningSlot(id) else { return }
    slot.unsentMessageBytes = length
    if slot.request.isOpen { slot.request.enter(.send, at: cachedTime) }
    begin(slot, length: length, UnsafeRawBufferPointer(start: nil, count: 0))
  }

  /// Sends a part of the message that `beginMessage` has begun. The bytes are not copied.
  func sendPart(_ id: CallID, _ part: SharedBytes) {
    guard let slot = runningSlot(id) else { return }
    slot.unsentMessageBytes -= part.count
    if interceptors.needsResponses { part.withUnsafeBytes { noteResponse(slot, $0) } }
    write(slot, part)
  }

  /// Writes the prefix of a message of `length` bytes and `head`, the first of them.
  private func begin(_ slot: CallSlot, length: Int, _ head: UnsafeRawBufferPointer) {
    write(slot) { writer in
      writer.append(byte: 0)
      writer.append(integer: UInt32(length).bigEndian)
      writer.append(head)
    }
    noteSent(slot, length + MessageReader.prefixBytes)
  }

  private func noteSent(_ slot: CallSlot, _ bytes: Int) {
    slot.responseBytes &+= bytes
    noteTraffic(bytes: bytes)
    tally.countSent(slot.method, bytes: bytes)
  }

  @inline(__always)
  private func write(_ slot: CallSlot, _ body: (inout ByteWriter) -> Void) {
    guard let connection = slot.connection, let http2 = connection.http2, let stream = slot.stream
    else {
      slot.local?.write(body)
      return
    }
    touch(connection)
    sendHeadersOnce(slot, http2, stream)
    http2.write(stream, body)
  }

  @inline(__always)
  private func write(_ slot: CallSlot, _ bytes: SharedBytes) {
    guard let connection = slot.connection, let http2 = connection.http2, let stream = slot.stream
    else {
      slot.local?.write(bytes)
      return
    }
    http2.write(stream, bytes)
    touch(connection)
  }

  /// Sends the response headers before the first message.
  func sendHeaders(_ id: CallID) {
    guard let slot = runningSlot(id), let connection = slot.connection, let stream = slot.stream,
      let http2 = connection.http2
    else { return }
    sendHeadersOnce(slot, http2, stream)
    touch(connection)
  }

  /// Ends a call.
  func finish(_ id: CallID, _ status: RPCStatus) {
    guard let slot = runningSlot(id) else { return }
    // The grace period only lets the message be completed.
    end(slot, slot.isOverdue ? .deadlineExceeded : status)
  }

  /// Ends a call whatever its state, without telling the dispatcher.
  func end(_ slot: CallSlot, _ status: RPCStatus) {
    let connection = slot.connection
    let stream = slot.stream
    let local = slot.local
    let sentHeaders = slot.sentHeaders
    let isAbandoned = slot.isOverdue && slot.unsentMessageBytes > 0
    if slot.method >= 0 { noteEnded(slot, status) }
    closeSlot(slot)
    guard let connection, let stream else {
      local?.finish(status)
      return
    }
    if isAbandoned {
      // gRPC's signal for a deadline that has passed. Unlike trailers, it does not wait behind unread data.
      connection.http2?.reset(stream, errorCode: ServerConnection.cancelCode)
    } else if sentHeaders {
      connection.http2?.sendTrailers(stream, ResponseHeaders.trailers(status))
    } else {
      connection.http2?.sendHeaders(stream, ResponseHeaders.trailersOnly(status), endStream: true)
    }
    touch(connection)
  }

  /// Ends a call that its service has not ended: the service hears that it is cancelled.
  package func abort(_ id: CallID, _ status: RPCStatus) {
    guard let slot = runningSlot(id) else { return }
    abort(slot, status)
  }

  /// Ends a call early: the dispatcher hears `cancel`, the client gets `status`.
  func abort(_ slot: CallSlot, _ status: RPCStatus) {
    tellCanceled(slot)
    end(slot, status)
  }

  /// Calls the dispatcher's `cancel`, if it knows of the call; nothing can be sent during that.
  func tellCanceled(_ slot: CallSlot) {
    guard slot.isDispatched else { return }
    slot.isDispatched = false
    slot.phase = .ending
    let method = methods[slot.method]
    method.service.cancel(method.number, ServerCall(loop: self, id: slot.id))
  }

  private func sendHeadersOnce(
    _ slot: CallSlot,
    _ http2: HTTP2Connection,
    _ stream: HTTP2Stream
  ) {
    guard !slot.sentHeaders else { return }
    slot.sentHeaders = true
    http2.sendHeaders(stream, ResponseHeaders.success, endStream: false)
  }

  /// Notes that `flush` must write to this connection. Read turns write by themselves when they end.
  func touch(_ connection: ServerConnection) {
    guard !connection.isDirty, turnTime == 0 else { return }
    connection.isDirty = true
    dirtyConnections.append(connection)
    if batchTime != 0 { connection.http2?.expectFlush() }
  }

  /// Writes what `body` writes as one message, with its prefix; returns the length of both.
  @inline(__always)
  private func writeMessage(
    _ writer: inout ByteWriter,
    _ slot: CallSlot,
    _ body: (inout ByteWriter) -> Void
  ) -> Int {
    let start = writer.count
    writer.append(byte: 0)
    writer.append(integer: UInt32(0))
    body(&writer)
    let length = writer.count - start
    noteResponse(
      slot,
      UnsafeRawBufferPointer(rebasing: writer.bytes[(start + MessageReader.prefixBytes)...])
    )
    writer.overwrite(
      integer: UInt32(length - MessageReader.prefixBytes).bigEndian,
      at: start + 1
    )
    return length
  }
}
