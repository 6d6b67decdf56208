import MartletBase

/// What an event loop does when calls end, besides counting them. By default that is nothing, which costs
/// each call one comparison.
package struct CallObservation {
  /// Unary calls that take at least this long, in nanoseconds, are reported to `onSlowCall`.
  package var slowCallNanoseconds = UInt64(Int64.max)
  /// Called on the event loop.
  package var onSlowCall: ((EndedCall) -> Void)?
  /// Whether the durations of all calls are recorded by method. This reads the clock once more for each call.
  package var measuresLatency = false
  /// Whether `RequestStatistics` are kept.
  package var measuresRequests = false
  /// Hears of the beginning and the end of every call.
  package var tracer: (any CallTracer)?

  package init() {}

  /// Calls that took at least this long, in nanoseconds, are examined when they end.
  var watchedAfter: Int64 {
    measuresLatency || tracer != nil ? .min : Int64(clamping: slowCallNanoseconds)
  }
}

/// A call that is over.
package struct EndedCall: Sendable {
  package let method: MethodInfo
  package let code: RPCCode
  /// The client's address; empty when unknown.
  package let peer: String
  /// From the first header field to the end.
  package let nanoseconds: UInt64
  /// The length of the last request message, decompressed.
  package let requestBytes: Int
  /// The length of all response messages, with their prefixes.
  package let responseBytes: Int
}

/// Records calls as spans of a trace. Confined to the event loop.
package protocol CallTracer: AnyObject {
  /// A call of a known method has begun; its metadata has arrived. Returns the span that `callEnded` will
  /// get, or nil if the call is not traced.
  func callStarted(_ call: ServerCall, _ method: MethodInfo) -> AnyObject?
  /// A request message of a traced call is about to reach its service. The bytes are valid until this returns.
  func callReceived(_ span: AnyObject, _ message: UnsafeRawBufferPointer)
  /// The call is over, however it ended. Called once for each span.
  func callEnded(_ span: AnyObject, _ code: RPCCode)
}

extension RPCServerLoop {
  /// Sets what is done when calls end. To be called on the event loop, before there are any calls.
  package func observe(_ new: CallObservation) {
    observation = new
    watchedAfter = new.watchedAfter
    growMeasurements()
  }

  /// Makes room for methods that are new; what was measured stays.
  func growMeasurements() {
    while observation.measuresLatency, latencies.count < methods.count {
      latencies.append(BucketHistogram(bounds: .callSeconds))
    }
    while observation.measuresRequests, requests.count < methods.count {
      requests.append(RequestStatistics())
    }
  }

  /// Begins a batch of answers that another thread has handed over: until `flush`, the clock is read only
  /// once for all calls that end.
  package func beginBatch() {
    batchTime = clock()
  }

  /// Counts a call that has ended, and examines it further if it took at least `watchedAfter`. The slot may
  /// be closed already.
  @inline(__always)
  func noteEnded(
    _ slot: CallSlot,
    _ connection: ServerConnection?,
    _ code: RPCCode,
    responseBytes: Int
  ) {
    tally.countEnded(slot.method, code)
    let now = turnTime != 0 ? turnTime : batchTime != 0 ? batchTime : clock()
    if !requests.isEmpty { noteRequest(slot, code, now: now) }
    if Int64(bitPattern: now &- slot.startTime) >= watchedAfter {
      noteWatched(slot, connection, code, now: now, responseBytes: responseBytes)
    }
  }

  @inline(never)
  private func noteWatched(
    _ slot: CallSlot,
    _ connection: ServerConnection?,
    _ code: RPCCode,
    now: UInt64,
    responseBytes: Int
  ) {
    let method = methods[slot.method].info
    let end = observation.measuresLatency ? clock() : now
    let nanoseconds = end > slot.startTime ? end - slot.startTime : 0
    if observation.measuresLatency {
      latencies[slot.method].note(nanoseconds: nanoseconds)
    }
    if nanoseconds >= observation.slowCallNanoseconds, let onSlowCall = observation.onSlowCall,
      !method.requestStreaming, !method.responseStreaming
    {
      onSlowCall(
        EndedCall(
          method: method,
          code: code,
          peer: connection?.peer ?? slot.local?.caller.address ?? "",
          nanoseconds: nanoseconds,
          requestBytes: slot.requestBytes,
          responseBytes: responseBytes
        )
      )
    }
    if let span = slot.span {
      slot.span = nil
      observation.tracer?.callEnded(span, code)
    }
  }
}
