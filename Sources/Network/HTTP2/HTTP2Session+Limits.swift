internal import CMartletNghttp2
import NIOCore

// Protection from abuse: a peer that exceeds a limit gets one GOAWAY, then the socket is closed.
extension HTTP2Session {
  /// A frame's header has arrived. All frames but DATA and HEADERS take a token. (nghttp2 skips frames of
  /// unknown types, and DATA for closed streams, without calling this; they cost the peer more than us.)
  @inline(__always)
  func frameBegan(type: UInt8) -> Int32 {
    if type > UInt8(NGHTTP2_HEADERS.rawValue) {
      controlFrameBegan(type)
    } else if continuationCount > 0 {
      continuationCount = 0
    }
    return 0
  }

  private func controlFrameBegan(_ type: UInt8) {
    takeControlToken()
    guard type == UInt8(NGHTTP2_CONTINUATION.rawValue) else { return }
    continuationCount += 1
    if continuationCount > configuration.continuationsMax { cutOff(.continuations) }
  }

  /// nghttp2 refused a frame and resets its stream, or will end the connection.
  func invalidFrameReceived() -> Int32 {
    takeResetToken()
    return 0
  }

  func takeControlToken(_ count: Int = 1) {
    guard ending == nil else { return }
    if !controlFrames.take(count, now: now) { cutOff(.controlFrames) }
  }

  func takeResetToken() {
    guard ending == nil else { return }
    if !resets.take(now: now) { cutOff(.resets) }
  }

  /// The peer has reset a stream. If the stream was open, its state is still there.
  ///
  /// Clients also reset calls whose deadline has passed, and thousands may have the same deadline. Streams
  /// that were open for a while take no token, as there are never more of them than the peer may have open.
  /// After a pause of this process, requests and their resets arrive together; the budget's burst covers
  /// that.
  func resetReceived(_ id: Int32) {
    // A client opens the streams itself, so it needs no such limit.
    guard ending == nil, role == .server else { return }
    abandonedFrames = min(
      abandonedFrames + Self.answerFrames,
      Self.answerFrames * Int(configuration.concurrentStreamsMax)
    )
    let limits = configuration.floodLimits
    if let state = find(id), now - state.pointee.openedAt >= limits.hastyCancelAge { return }
    if !cancels.take(now: now) { cutOff(.resets) }
  }

  /// The frames that a call's answer has in nghttp2's queue: headers and trailers.
  private static let answerFrames = 2

  /// Cuts off a peer that does not read our control frames, which fill nghttp2's queue. Responses
  /// are not counted, because the number of streams has a limit of its own. Those to calls that
  /// were cancelled meanwhile stay in the queue until it is written.
  func checkBacklog() {
    guard ending == nil else { return }
    let all = nghttp2_session_get_outbound_queue_size(handle)
    if all == 0 { abandonedFrames = 0 }
    let queued = all - Self.answerFrames * liveCount - abandonedFrames
    guard queued * Self.queuedFrameBytes > configuration.outboundBufferedBytesMax else { return }
    cutOff(.unreadAnswers)
  }

  func cutOff(_ abuse: HTTP2Abuse, debug: String = "") {
    fail(.abuse(abuse), errorCode: NGHTTP2_ENHANCE_YOUR_CALM.rawValue, debug: debug)
  }

  /// Ends the connection. With an `errorCode` the peer gets a GOAWAY; nothing else is sent from then on.
  func fail(_ reason: HTTP2CloseReason, errorCode: UInt32? = nil, debug: String = "") {
    guard ending == nil else { return }
    ending = reason
    isDirty = true
    guard let errorCode else { return }
    // nghttp2 copies the text.
    let text = Array(debug.utf8)
    nghttp2_submit_goaway(
      handle,
      UInt8(NGHTTP2_FLAG_NONE.rawValue),
      nghttp2_session_get_last_proc_stream_id(handle),
      errorCode,
      text.isEmpty ? nil : text,
      text.count
    )
  }

  /// Ends the connection after `nghttp2_session_mem_recv` has failed with `code`.
  func receiveFailed(_ code: Int32) {
    switch nghttp2_error(code) {
    case NGHTTP2_ERR_FLOODED:
      cutOff(.unreadAnswers)
    case nghttp2_error(MARTLET_ERR_TOO_MANY_CONTINUATIONS):
      cutOff(.continuations)
    case NGHTTP2_ERR_NOMEM, NGHTTP2_ERR_CALLBACK_FAILURE:
      fail(.internalError)
    default:
      fail(.protocolError, errorCode: NGHTTP2_PROTOCOL_ERROR.rawValue)
    }
  }

  /// nghttp2 accepts no more input. Unless the connection has come to its regular end, the reason is an error
  /// of the peer, for which nghttp2 has queued a GOAWAY.
  func libraryStopped() {
    guard liveCount > 0 || !isGoAwayReceived else { return }
    if case .draining = shutdown, liveCount == 0 { return }
    fail(.protocolError)
  }
}
