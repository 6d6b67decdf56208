package import MartletBase
import NIOCore

// The methods for the delegate. They call those of `HTTP2Session`, then `flush` if there may be output.
extension HTTP2Connection {
  /// Outgoing bytes of all streams' bodies that are not framed yet.
  package var bufferedBytes: Int { session?.bufferedBytes ?? 0 }

  /// Streams that are open.
  package var liveStreamCount: Int { session?.liveStreamCount ?? 0 }

  /// The open stream with this ID; nil when there is none.
  package func stream(withID id: Int32) -> HTTP2Stream? { session?.stream(withID: id) }

  /// Whether the peer's limit allows one more stream (client). When `openStream` fails nevertheless, this
  /// connection can open no more streams: its stream IDs have run out, or it is ending.
  package var hasRoomForStream: Bool { session?.hasRoomForStream ?? false }

  /// Opens a stream (client). Returns nil when the peer allows no more, the stream IDs have run out or the
  /// connection is ending.
  package func openStream(_ headers: HeaderBlock, endStream: Bool) -> HTTP2Stream? {
    defer { flush() }
    return session?.openStream(headers, endStream: endStream)
  }

  /// Sends response headers (server); with `endStream` they are the whole answer.
  package func sendHeaders(_ stream: HTTP2Stream, _ headers: HeaderBlock, endStream: Bool) {
    session?.sendHeaders(stream, headers, endStream: endStream)
    flush()
  }

  /// Appends to the stream's body what `body` writes to the outgoing buffer. `body` may change only what it
  /// has appended itself, and is not called for a closed stream.
  package func write(_ stream: HTTP2Stream, _ body: (inout ByteWriter) -> Void) {
    session?.write(stream, body)
    flush()
  }

  /// Appends bytes to the stream's body.
  package func write(_ stream: HTTP2Stream, _ bytes: UnsafeRawBufferPointer) {
    session?.write(stream, bytes)
    flush()
  }

  /// Appends bytes to the stream's body, without copying them if they are many.
  package func write(_ stream: HTTP2Stream, _ bytes: SharedBytes) {
    session?.write(stream, bytes)
    flush()
  }

  /// Appends a block to the stream's body, without copying it if it is large.
  package func write(_ stream: HTTP2Stream, _ block: ByteBlock) {
    write(stream, SharedBytes(block, 0..<block.count))
  }

  /// See `HTTP2Session.holdBack`.
  package func holdBack(_ stream: HTTP2Stream) { session?.holdBack(stream) }

  /// Ends the response with trailers, after what is buffered.
  package func sendTrailers(_ stream: HTTP2Stream, _ trailers: HeaderBlock) {
    session?.sendTrailers(stream, trailers)
    flush()
  }

  /// Ends our side of the stream after what is buffered, without trailers.
  package func endStream(_ stream: HTTP2Stream) {
    session?.endStream(stream)
    flush()
  }

  /// Sends a whole unary answer: headers, the body that `body` writes, and trailers. `body` is not called
  /// when the stream is closed or has been answered.
  package func respond(
    _ stream: HTTP2Stream,
    headers: HeaderBlock,
    trailers: HeaderBlock,
    _ body: (inout ByteWriter) -> Void
  ) {
    session?.respond(stream, headers: headers, trailers: trailers, body)
    flush()
  }

  /// Ends the stream with an error; what is buffered is lost.
  package func reset(_ stream: HTTP2Stream, errorCode: UInt32) {
    session?.reset(stream, errorCode: errorCode)
    flush()
  }

  /// Returns `count` received bytes to the flow-control windows, so that the peer may send as many more.
  package func consume(_ stream: HTTP2Stream, _ count: Int) {
    guard let session else { return }
    session.consume(stream, count)
    if session.isDirty { flush() }
  }

  /// Ends the connection without interrupting calls: the peer is told to open no more streams, and the open
  /// ones run to their end. There is no time limit; a caller that wants one uses `closeNow`.
  package func shutdownGracefully() {
    guard let eventLoop else { return }
    session?.shutdownGracefully(now: eventLoop.now)
    flush()
  }

  /// Ends the connection now: a GOAWAY with this code, then the socket is closed. Open streams are
  /// lost.
  package func closeNow(errorCode: UInt32 = 0) {
    session?.closeNow(errorCode: errorCode)
    flush()
  }
}
