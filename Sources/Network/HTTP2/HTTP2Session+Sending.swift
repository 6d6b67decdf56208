internal import CMartletNghttp2
package import MartletBase

// The methods for delegates. Nothing is sent before `produce`. A call for a stream that has been closed in
// the meantime has no effect.
extension HTTP2Session {
  /// Opens a stream (client). Returns nil when the peer allows no more, the stream IDs have run out or the
  /// connection is ending.
  package func openStream(_ headers: HeaderBlock, endStream: Bool) -> HTTP2Stream? {
    guard role == .client, ending == nil, !isGoAwayReceived, case .running = shutdown,
      hasRoomForStream
    else { return nil }
    let state = openStream(0)
    let id: Int32
    if endStream {
      id = nghttp2_submit_request(handle, nil, headers.fields, headers.count, nil, state)
    } else {
      dataProvider.pointee.source.ptr = UnsafeMutableRawPointer(state)
      id = nghttp2_submit_request(handle, nil, headers.fields, headers.count, dataProvider, state)
    }
    guard id > 0 else {
      // The stream IDs have run out.
      closeStream(state, errorCode: NGHTTP2_REFUSED_STREAM.rawValue)
      return nil
    }
    isDirty = true
    state.pointee.id = id
    state.pointee.headersOwner = headers.owner
    state.pointee.flags.formUnion([.announced, .headersSent])
    if endStream { state.pointee.flags.insert(.localEnded) }
    return state.pointee.object.takeUnretainedValue()
  }

  /// Sends response headers (server); with `endStream` they are the whole answer.
  package func sendHeaders(_ stream: HTTP2Stream, _ headers: HeaderBlock, endStream: Bool) {
    let state = stream.state
    guard canSend(state), !state.pointee.flags.contains(.headersSent) else { return }
    state.pointee.flags.insert(.headersSent)
    state.pointee.headersOwner = headers.owner
    let id = state.pointee.id
    guard endStream else {
      submitResponse(state, headers)
      return
    }
    state.pointee.flags.insert(.localEnded)
    isDirty = true
    sentSincePing = true
    let result = nghttp2_submit_response(handle, id, headers.fields, headers.count, nil)
    if result != 0 {
      submitReset(id, NGHTTP2_INTERNAL_ERROR.rawValue)
    } else {
      stopRequest(state)
    }
  }

  /// Appends to the stream's body what `body` writes to the outgoing buffer. `body` may change only what it
  /// has appended itself, and is not called for a closed stream.
  package func write(_ stream: HTTP2Stream, _ body: (inout ByteWriter) -> Void) {
    guard beginWrite(stream) else { return }
    let before = stream.state.pointee.outgoing.count
    body(&stream.state.pointee.outgoing)
    endWrite(stream, stream.state.pointee.outgoing.count - before)
  }

  /// Appends bytes to the stream's body.
  package func write(_ stream: HTTP2Stream, _ bytes: UnsafeRawBufferPointer) {
    write(stream) { $0.append(bytes) }
  }

  /// Appends bytes to the stream's body, without copying them if they are many.
  package func write(_ stream: HTTP2Stream, _ bytes: SharedBytes) {
    guard beginWrite(stream) else { return }
    stream.state.pointee.append(bytes)
    wrote(stream.state, bytes.count)
  }

  /// Makes `isWritable` false if the stream's buffer has reached the low mark, not only the high one.
  /// `streamWritable` is called when the buffer falls below the low mark.
  package func holdBack(_ stream: HTTP2Stream) {
    let state = stream.state
    guard canSend(state), state.pointee.bufferedBytes >= configuration.streamBufferedBytesLow else {
      return
    }
    state.pointee.flags.insert(.aboveHigh)
  }

  private func beginWrite(_ stream: HTTP2Stream) -> Bool {
    guard canSend(stream.state) else { return false }
    stream.state.pointee.sealIfLarge()
    return true
  }

  private func endWrite(_ stream: HTTP2Stream, _ added: Int) {
    precondition(added >= 0, "the writer lost \(-added) bytes that were not the caller's")
    stream.state.pointee.bufferedBytes += added
    wrote(stream.state, added)
  }

  private func wrote(_ state: UnsafeMutablePointer<StreamState>, _ added: Int) {
    bufferedTotal += added
    if state.pointee.bufferedBytes >= bulkyBytesMin { startInterleaving(state) }
    if added > 0 { resume(state) }
  }

  /// A stream has much to send, and others must not wait until all of it is sent. From then on nghttp2
  /// continues with another stream after each of its frames; otherwise it would send the whole body first.
  /// A client cannot choose: from 1.65 on, nghttp2 sends its oldest stream first, so bulk streams need connections of their own.
  private func startInterleaving(_ state: UnsafeMutablePointer<StreamState>) {
    if state.pointee.bufferedBytes >= configuration.streamBufferedBytesHigh {
      state.pointee.flags.insert(.aboveHigh)
    }
    guard role == .server, state.pointee.flags.insert(.bulky).inserted else { return }
    martlet_nghttp2_interleave(handle, state.pointee.id)
  }

  /// Ends the response with trailers, after what is buffered.
  package func sendTrailers(_ stream: HTTP2Stream, _ trailers: HeaderBlock) {
    let state = stream.state
    guard canSend(state), state.pointee.flags.contains(.headersSent) else { return }
    state.pointee.trailers = trailers
    state.pointee.flags.insert(.localEnded)
    resume(state)
  }

  /// Ends our side of the stream after what is buffered, without trailers.
  package func endStream(_ stream: HTTP2Stream) {
    let state = stream.state
    guard canSend(state), state.pointee.flags.contains(.headersSent) else { return }
    state.pointee.flags.insert(.localEnded)
    resume(state)
  }

  /// Sends a whole unary answer: headers, the body that `body` writes, and trailers. `body` is not called
  /// when the stream is closed or has been answered.
  package func respond(
    _ stream: HTTP2Stream,
    headers: HeaderBlock,
    trailers: HeaderBlock,
    _ body: (inout ByteWriter) -> Void
  ) {
    guard beginResponse(stream) else { return }
    let before = stream.state.pointee.outgoing.count
    body(&stream.state.pointee.outgoing)
    endResponse(
      stream,
      headers,
      trailers,
      added: stream.state.pointee.outgoing.count - before
    )
  }

  private func beginResponse(_ stream: HTTP2Stream) -> Bool {
    canSend(stream.state) && !stream.state.pointee.flags.contains(.headersSent)
  }

  private func endResponse(
    _ stream: HTTP2Stream,
    _ headers: HeaderBlock,
    _ trailers: HeaderBlock,
    added: Int
  ) {
    precondition(added >= 0, "the writer lost \(-added) bytes that were not the caller's")
    let state = stream.state
    state.pointee.bufferedBytes += added
    bufferedTotal += added
    state.pointee.flags.formUnion([.headersSent, .localEnded])
    if state.pointee.bufferedBytes >= bulkyBytesMin { startInterleaving(state) }
    if headers.owner != nil { state.pointee.headersOwner = headers.owner }
    state.pointee.trailers = trailers
    submitResponse(state, headers)
  }

  private func submitResponse(
    _ state: UnsafeMutablePointer<StreamState>,
    _ headers: HeaderBlock
  ) {
    isDirty = true
    sentSincePing = true
    dataProvider.pointee.source.ptr = UnsafeMutableRawPointer(state)
    let result = nghttp2_submit_response(
      handle,
      state.pointee.id,
      headers.fields,
      headers.count,
      dataProvider
    )
    if result != 0 {
      state.pointee.flags.insert(.reset)
      submitReset(state.pointee.id, NGHTTP2_INTERNAL_ERROR.rawValue)
    }
  }

  /// Ends the stream with an error; what is buffered is lost.
  package func reset(_ stream: HTTP2Stream, errorCode: UInt32) {
    let state = stream.state
    guard state.pointee.flags.contains(.live), ending == nil,
      state.pointee.flags.insert(.reset).inserted
    else { return }
    submitReset(state.pointee.id, errorCode)
  }

  func submitReset(_ id: Int32, _ errorCode: UInt32) {
    isDirty = true
    nghttp2_submit_rst_stream(handle, UInt8(NGHTTP2_FLAG_NONE.rawValue), id, errorCode)
  }

  /// Returns `count` received bytes to the flow-control windows, so that the peer may send as many more.
  package func consume(_ stream: HTTP2Stream, _ count: Int) {
    let state = stream.state
    guard state.pointee.flags.contains(.live), ending == nil else { return }
    precondition(
      count >= 0 && count <= state.pointee.unconsumedBytes,
      "consumed \(count) of \(state.pointee.unconsumedBytes) bytes"
    )
    state.pointee.unconsumedBytes -= count
    unreportedBytes += count
    reportConsumed()
    guard !state.pointee.flags.contains(.remoteEnded) else { return }
    state.pointee.unreportedBytes += count
    guard state.pointee.unreportedBytes >= streamReportBytes else { return }
    isDirty = true
    nghttp2_session_consume_stream(handle, state.pointee.id, state.pointee.unreportedBytes)
    state.pointee.reportedBytes += state.pointee.unreportedBytes
    state.pointee.unreportedBytes = 0
    widenIfDue(state)
  }

  private func widenIfDue(_ state: UnsafeMutablePointer<StreamState>) {
    guard let wide = configuration.wideStreams, wideCount < wide.countMax,
      state.pointee.reportedBytes >= wide.windowBytes / 4,
      state.pointee.flags.insert(.wide).inserted
    else { return }
    wideCount += 1
    let flags: UInt8 = UInt8(NGHTTP2_FLAG_NONE.rawValue)
    nghttp2_session_set_local_window_size(handle, flags, state.pointee.id, Int32(wide.windowBytes))
  }

  // nghttp2 sends a WINDOW_UPDATE when half of a window is consumed. Consumed bytes are reported to it in
  // quarters of a window, which saves most calls.
  func reportConsumed() {
    guard unreportedBytes >= connectionReportBytes else { return }
    isDirty = true
    nghttp2_session_consume_connection(handle, unreportedBytes)
    unreportedBytes = 0
  }

  private func canSend(_ state: UnsafeMutablePointer<StreamState>) -> Bool {
    ending == nil && state.pointee.flags.isDisjoint(with: [.localEnded, .reset])
      && state.pointee.flags.contains(.live)
  }

  private func resume(_ state: UnsafeMutablePointer<StreamState>) {
    isDirty = true
    guard state.pointee.flags.remove(.deferred) != nil else { return }
    nghttp2_session_resume_data(handle, state.pointee.id)
  }
}
