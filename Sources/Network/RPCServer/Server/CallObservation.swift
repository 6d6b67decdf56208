import MartletBase
package import MartletRPC

/// The optional work of an event loop when a call ends, in addition to counting it. By default
/// there is none.
package struct CallObservation {
  /// Whether the durations of all calls are recorded by method.
  package var measuresLatency = false
  /// Whether `RequestStatistics` are kept.
  package var measuresRequests = false
  /// Hears of the beginning and the end of every call.
  package var tracer: (any CallTracer)?

  package init() {}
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
    growMeasurements()
  }

  /// Adds space for new methods, and keeps the existing measurements.
  func growMeasurements() {
    while observation.measuresLatency, latencies.count < methods.count {
      latencies.append(BucketHistogram(bounds: .callSeconds))
    }
    while observation.measuresRequests, requests.count < methods.count {
      requests.append(RequestStatistics())
    }
  }

  /// Begins a batch of answers that another thread has handed over. `flush` must follow in the same tick: it sends
  /// the responses, and until then the clock is read only once for all calls that end.
  package func beginBatch() {
    batchTime = clock()
  }

  /// Counts a call that has ended, and reports it to the interceptors and the tracer. The slot may be closed already.
  @inline(__always)
  func noteEnded(_ slot: CallSlot, _ status: RPCStatus) {
    let code = status.code
    tally.countEnded(slot.method, code)
    if slot.api != nil || !requests.isEmpty || !latencies.isEmpty {
      // The cached time of a turn is its beginning, which would give an immediate response no duration.
      let end = turnTime == 0 && batchTime != 0 && latencies.isEmpty ? batchTime : clock()
      let nanoseconds = end > slot.startTime ? end - slot.startTime : 0
      if !requests.isEmpty {
        requests[slot.method].noteEnded(slot.proposal, code, nanoseconds: nanoseconds)
      }
      if !latencies.isEmpty { latencies[slot.method].note(nanoseconds: nanoseconds) }
      endRequest(slot, status, at: end)
    }
    if let span = slot.span {
      slot.span = nil
      observation.tracer?.callEnded(span, code)
    }
  }
}
