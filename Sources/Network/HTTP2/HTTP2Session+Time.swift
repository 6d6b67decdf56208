internal import CMartletNghttp2
package import NIOCore

/// The times that a session's deadlines count from.
struct SessionClock {
  let startedAt: NIODeadline
  /// Whether the peer's SETTINGS have arrived.
  var isHandshakeDone = false
  var lastReadAt: NIODeadline
  /// When we sent the last PING, until `keepAlive` finds that something has arrived since.
  var pingSentAt: NIODeadline?
  /// When the first DATA arrived since our last output; nil if none has.
  var unacknowledgedSince: NIODeadline?

  init(startedAt: NIODeadline) {
    self.startedAt = startedAt
    lastReadAt = startedAt
  }
}

/// The phase of a graceful shutdown.
enum ShutdownState {
  case running
  /// The first GOAWAY has been sent. It refuses no streams, so new ones are still served.
  case noticed(at: NIODeadline)
  /// The last GOAWAY has been sent; the open streams run to their end.
  case draining
}

extension HTTP2Session {
  /// When `timePassed` must be called next; nil: not at all. Activity moves it only later, except
  /// that the acknowledgement of a PING may move it earlier.
  package var nextDeadline: NIODeadline? {
    guard ending == nil else { return nil }
    var next = keepaliveDeadline
    if !clock.isHandshakeDone {
      next = earlier(next, clock.startedAt + configuration.handshakeTimeout)
    }
    if case .noticed(let at) = shutdown {
      next = earlier(next, at + configuration.shutdownNoticeTimeout)
    }
    return next
  }

  private var keepaliveDeadline: NIODeadline? {
    guard let interval = configuration.keepalive.pingInterval else { return nil }
    if let sentAt = clock.pingSentAt, clock.lastReadAt <= sentAt {
      return sentAt + configuration.keepalive.pingTimeout
    }
    return clock.lastReadAt + interval
  }

  private func earlier(_ left: NIODeadline?, _ right: NIODeadline) -> NIODeadline {
    left.map { min($0, right) } ?? right
  }

  /// Does what is due.
  package func timePassed(now: NIODeadline) {
    self.now = now
    guard ending == nil else { return }
    if !clock.isHandshakeDone, now >= clock.startedAt + configuration.handshakeTimeout {
      fail(.handshakeTimeout, errorCode: NGHTTP2_SETTINGS_TIMEOUT.rawValue)
      return
    }
    if case .noticed(let at) = shutdown, now >= at + configuration.shutdownNoticeTimeout {
      finishShutdown()
    }
    keepAlive()
  }

  private func keepAlive() {
    guard let interval = configuration.keepalive.pingInterval else { return }
    if let sentAt = clock.pingSentAt {
      if clock.lastReadAt > sentAt {
        clock.pingSentAt = nil
      } else if now >= sentAt + configuration.keepalive.pingTimeout {
        fail(.keepaliveTimeout, errorCode: NGHTTP2_NO_ERROR.rawValue)
        return
      } else {
        return
      }
    }
    guard now >= clock.lastReadAt + interval else { return }
    guard liveCount > 0 || configuration.keepalive.pingsWithoutStreams else {
      // The next interval begins here.
      clock.lastReadAt = now
      return
    }
    submitPing()
    clock.pingSentAt = now
  }

  /// Shows a peer that keeps sending DATA that it arrives. On a slow link, the peer's PING waits behind that data, and it
  /// would take our silence for a dead connection. Servers limit PINGs, so the sign is a WINDOW_UPDATE of one byte.
  func acknowledgeData() {
    guard let since = clock.unacknowledgedSince else {
      clock.unacknowledgedSince = now
      return
    }
    guard now - since >= configuration.keepalive.acknowledgementInterval else { return }
    clock.unacknowledgedSince = now
    nghttp2_submit_window_update(handle, UInt8(NGHTTP2_FLAG_NONE.rawValue), 0, 1)
  }

  private func submitPing() {
    isDirty = true
    nghttp2_submit_ping(handle, UInt8(NGHTTP2_FLAG_NONE.rawValue), nil)
  }

  func pingReceived(isAck: Bool) {
    if isAck {
      if case .noticed = shutdown { finishShutdown() }
      return
    }
    guard role == .server else { return }
    let keepalive = configuration.keepalive
    defer { lastPingAt = now }
    if sentSincePing {
      // The peer may send a PING whenever it has been sent something since the last one: it may be measuring
      // the round trip, or waiting for a slow call.
      sentSincePing = false
      pingStrikes = 0
      return
    }
    let interval =
      liveCount > 0 ? keepalive.pingMinInterval : keepalive.idlePingMinInterval
    guard let last = lastPingAt, now < last + interval else { return }
    pingStrikes += 1
    guard pingStrikes > keepalive.pingStrikesMax else { return }
    cutOff(.pings, debug: Self.tooManyPings)
  }

  /// The text in the GOAWAY of gRPC's servers to clients whose PINGs come too often.
  static let tooManyPings = "too_many_pings"

  /// Ends the connection without interrupting calls. A server sends a GOAWAY that refuses nothing,
  /// waits one round trip for the requests in flight, then sends a GOAWAY that names the last
  /// stream served; a client sends only the latter. Then the open streams run to their end.
  package func shutdownGracefully(now: NIODeadline) {
    self.now = now
    guard ending == nil, case .running = shutdown else { return }
    isDirty = true
    guard role == .server else {
      shutdown = .noticed(at: now)
      finishShutdown()
      return
    }
    shutdown = .noticed(at: now)
    nghttp2_submit_shutdown_notice(handle)
    submitPing()
  }

  private func finishShutdown() {
    guard case .noticed = shutdown else { return }
    shutdown = .draining
    isDirty = true
    nghttp2_submit_goaway(
      handle,
      UInt8(NGHTTP2_FLAG_NONE.rawValue),
      nghttp2_session_get_last_proc_stream_id(handle),
      NGHTTP2_NO_ERROR.rawValue,
      nil,
      0
    )
  }

  /// Ends the connection now: one GOAWAY with this code, open streams are lost.
  package func closeNow(errorCode: UInt32) {
    fail(.closedLocally(errorCode: errorCode), errorCode: errorCode)
  }
}
