internal import CMartletNghttp2
package import NIOCore

/// One end of an HTTP/2 connection, without socket and clock: callers pass in received bytes and
/// the time, and get calls of the delegate and bytes to send. nghttp2 does the framing.
///
/// Not thread-safe; `HTTP2Connection` confines it to an event loop. After each call that can cause
/// output, call `produce` until it returns 0, then check `isFinished`.
package final class HTTP2Session {
  package let role: HTTP2Role
  package let configuration: HTTP2Configuration
  let handle: OpaquePointer
  let delegate: any HTTP2Delegate

  /// The time of the current call.
  var now: NIODeadline
  /// All stream objects, in use or not.
  var streams: [HTTP2Stream] = []
  var freeStreams: UnsafeMutablePointer<StreamState>?
  var freeStreamCount = 0
  var liveCount = 0
  /// The stream of nghttp2's latest callback while receiving, kept because the next is mostly for the same.
  var current: UnsafeMutablePointer<StreamState>?
  // Allocated outside the object, so that passing its address needs no exclusivity check.
  let dataProvider: UnsafeMutablePointer<nghttp2_data_provider>
  /// Outgoing bytes of all streams' bodies that are not framed yet.
  var bufferedTotal = 0
  /// Bytes of all streams that were consumed and not yet reported to nghttp2.
  var unreportedBytes = 0
  let streamReportBytes: Int
  let connectionReportBytes: Int
  /// The number of streams with `StreamFlags.wide`.
  var wideCount: Int = 0
  /// A stream with this many bytes to send is bulky, see `StreamFlags.bulky`.
  let bulkyBytesMin: Int

  /// Streams whose answer is complete while their request is still arriving.
  var earlyAnswered: [Int32] = []

  /// The buffer that `produce` writes to, of which `outputCount` bytes are used.
  var output = UnsafeMutableRawBufferPointer(start: nil, count: 0)
  var outputCount = 0
  /// The rest of a frame that did not fit.
  var carried: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)
  var isOutputFull = false
  /// Streams for which `streamWritable` is due.
  var writableStreams: [Int32] = []

  /// Whether `receive` or `produce` is running: nghttp2 must not be entered again meanwhile.
  var isReceiving = false
  var isProducing = false
  /// Whether anything was submitted to nghttp2 since `produce` was last called.
  var isDirty = true

  var clock: SessionClock
  var resets: TokenBucket
  var cancels: TokenBucket
  var controlFrames: TokenBucket
  /// At most this many frames in nghttp2's queue are responses to calls that the peer has since
  /// cancelled.
  var abandonedFrames = 0
  /// CONTINUATION frames since the last HEADERS frame.
  var continuationCount = 0
  var pingStrikes = 0
  var lastPingAt: NIODeadline?
  /// Headers or data went out since the peer's last PING.
  var sentSincePing = true

  var shutdown = ShutdownState.running
  var isGoAwayReceived = false
  /// Why the connection is being ended at once. When it is set, nothing more is received or sent, except one
  /// GOAWAY.
  var ending: HTTP2CloseReason?
  private var isClosedReported = false

  package init(
    role: HTTP2Role,
    configuration: HTTP2Configuration,
    delegate: any HTTP2Delegate,
    now: NIODeadline
  ) {
    self.role = role
    self.configuration = configuration
    self.delegate = delegate
    self.now = now
    handle = Self.makeHandle(role: role, configuration: configuration)
    streamReportBytes = max(1, Int(configuration.initialWindowBytes) / 4)
    connectionReportBytes = max(1, Int(configuration.connectionWindowBytes) / 4)
    bulkyBytesMin = min(Self.bulkyBytes, configuration.streamBufferedBytesHigh)
    clock = SessionClock(startedAt: now)
    let limits = configuration.floodLimits
    resets = TokenBucket(burst: limits.resetsBurst, perSecond: limits.resetsPerSecond, now: now)
    cancels = TokenBucket(burst: limits.cancelsBurst, perSecond: limits.cancelsPerSecond, now: now)
    controlFrames = TokenBucket(
      burst: limits.controlFramesBurst,
      perSecond: limits.controlFramesPerSecond,
      now: now
    )
    dataProvider = .allocate(capacity: 1)
    dataProvider.initialize(to: nghttp2_data_provider())
    dataProvider.pointee.read_callback = Self.readCallback
    nghttp2_session_set_user_data(handle, Unmanaged.passUnretained(self).toOpaque())
    submitSettings()
  }

  deinit {
    nghttp2_session_del(handle)
    dataProvider.deallocate()
  }

  // The stored properties are internal, so that the compiler sees all accesses and needs no exclusivity
  // checks at run time. Other modules read them through the following ones.

  /// Streams that are open.
  package var liveStreamCount: Int { liveCount }

  /// Outgoing bytes of all streams' bodies that are not framed yet.
  package var bufferedBytes: Int { bufferedTotal }

  /// Whether `produce` ended because its buffer was full.
  package var hasMoreOutput: Bool { isOutputFull }

  /// Why the connection is being cut off or has ended.
  package var closeReason: HTTP2CloseReason? { ending }

  /// Takes in bytes from the peer. Input after a cut-off is dropped.
  package func receive(_ bytes: UnsafeRawBufferPointer, now: NIODeadline) {
    self.now = now
    clock.lastReadAt = now
    guard ending == nil, !isReceiving, let start = bytes.baseAddress else { return }
    isReceiving = true
    let taken = nghttp2_session_mem_recv(
      handle,
      start.assumingMemoryBound(to: UInt8.self),
      bytes.count
    )
    isReceiving = false
    isDirty = true
    if taken < 0 {
      receiveFailed(Int32(truncatingIfNeeded: taken))
    }
    checkBacklog()
  }

  /// Writes outgoing frames into `target` and returns how many bytes they take. 0 with
  /// `hasMoreOutput` means that `target` is too small: 17 KiB always suffice.
  package func produce(into target: UnsafeMutableRawBufferPointer, now: NIODeadline) -> Int {
    // A failed write may have closed the session since the last call. nghttp2 may still have frames to send
    // whose streams have been freed by then.
    guard !isReceiving, !isProducing, !isClosedReported else { return 0 }
    self.now = now
    isProducing = true
    isDirty = false
    isOutputFull = false
    output = target
    outputCount = 0
    while true {
      guard copyCarried() else { break }
      var frame: UnsafePointer<UInt8>?
      let length = nghttp2_session_mem_send(handle, &frame)
      if length < 0 { fail(.internalError) }
      if length <= 0 {
        guard !isOutputFull, resetEarlyAnswered() else { break }
        continue
      }
      carried = UnsafeRawBufferPointer(start: frame, count: length)
    }
    output = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    isProducing = false
    if !isOutputFull, ending == nil, nghttp2_session_want_read(handle) == 0 { libraryStopped() }
    if outputCount > 0 { clock.unacknowledgedSince = nil }
    return outputCount
  }

  /// Copies to the output what fits of the frame that nghttp2 handed out. Returns false when it does not fit.
  private func copyCarried() -> Bool {
    guard carried.count > 0, let from = carried.baseAddress else { return true }
    let length = min(carried.count, output.count - outputCount)
    if let to = output.baseAddress {
      (to + outputCount).copyMemory(from: from, byteCount: length)
    }
    outputCount += length
    carried = UnsafeRawBufferPointer(rebasing: carried[length...])
    if carried.count > 0 { isOutputFull = true }
    return carried.count == 0
  }

  /// Tells the delegate of streams that fell below their low mark. Call it after `produce`.
  package func deliverWritable() {
    while !writableStreams.isEmpty {
      let due = writableStreams
      writableStreams = []
      for id in due {
        guard let stream = stream(withID: id) else { continue }
        let state = stream.state
        guard state.pointee.flags.remove(.writableDue) != nil else { continue }
        delegate.streamWritable(stream)
      }
    }
  }

  /// To be called when everything that one read turn brought has been passed to `receive`.
  package func turnEnded() {
    guard !isClosedReported else { return }
    delegate.turnEnded()
  }

  /// Whether everything is done and the socket should be closed after the output is written.
  package var isFinished: Bool {
    if ending != nil { return true }
    guard liveCount == 0 else { return false }
    if isGoAwayReceived { return true }
    if case .draining = shutdown { return true }
    return false
  }

  /// The socket is closed or about to be: ends all streams and tells the delegate. Without effect after the
  /// first call. If the session has found a reason for its end itself, the delegate gets that one.
  package func close(_ reason: HTTP2CloseReason) {
    guard !isClosedReported else { return }
    isClosedReported = true
    let finalReason = ending ?? reason
    ending = finalReason
    for stream in streams where stream.state.pointee.flags.contains(.live) {
      closeStream(stream.state, errorCode: NGHTTP2_CANCEL.rawValue)
    }
    streams = []
    freeStreams = nil
    freeStreamCount = 0
    current = nil
    isDirty = false
    isOutputFull = false
    delegate.connectionClosed(finalReason)
  }

  /// The open stream with this ID; nil when there is none.
  package func stream(withID id: Int32) -> HTTP2Stream? {
    guard !isClosedReported, let state = find(id) else { return nil }
    return state.pointee.object.takeUnretainedValue()
  }

  @inline(__always)
  func find(_ id: Int32) -> UnsafeMutablePointer<StreamState>? {
    if let current, current.pointee.id == id { return current }
    guard let found = nghttp2_session_get_stream_user_data(handle, id) else {
      return role == .client && id > 0 ? findUnsent(id) : nil
    }
    return found.assumingMemoryBound(to: StreamState.self)
  }

  // nghttp2 makes the stream of a request only when it sends the request, so it cannot find one that is
  // queued.
  private func findUnsent(_ id: Int32) -> UnsafeMutablePointer<StreamState>? {
    for stream in streams where stream.state.pointee.id == id { return stream.state }
    return nil
  }
}
