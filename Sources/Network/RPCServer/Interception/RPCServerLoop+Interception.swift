package import MartletRPC
import NIOCore

// Turns the calls of clients into requests for the interceptors. A call with one request message is one request, which
// ends with the call. In a stream of requests, each message is a request that ends when the service has taken it.
extension RPCServerLoop {
  /// Makes the calls of all registered methods pass the interceptors. Must be called before the first call.
  package func interceptCalls(describedBy describe: (MethodInfo) -> RequestMethod) {
    eventLoop.assertInEventLoop()
    requestMethods = ContiguousArray(methods.map { describe($0.info) })
  }

  /// Decides whether a call whose method and metadata are known is a client's.
  func noteClient(of slot: CallSlot, on connection: ServerConnection?) {
    guard !requestMethods.isEmpty else { return }
    slot.request.prefetchBuffers()
    slot.request.removeUser()
    if let connection {
      slot.api = .grpc
      slot.request.setClient(connection.peer)
      if let name = connection.peerCommonName { slot.request.setUser(name) }
    } else if let caller = slot.local?.caller, let api = caller.api {
      slot.api = api
      slot.request.setClient(ClientAddress(caller.address))
      if let name = caller.commonName { slot.request.setUser(name) }
    }
  }

  @inline(__always)
  private func open(_ slot: CallSlot, _ api: RequestAPI, at start: UInt64) {
    slot.request.begin(requestMethods[slot.method], api: api, at: start)
  }

  /// Begins the request of a message, before the caller is authenticated, so that a denial has its keys.
  @inline(__always)
  func beginRequest(_ slot: CallSlot, _ message: UnsafeRawBufferPointer, isStream: Bool) {
    guard let api = slot.api, !slot.request.isOpen else { return }
    let request = slot.request
    let now = now()
    open(slot, api, at: isStream ? now : slot.startTime)
    request.enter(.process, at: now)
    request.bytesIn = message.count
    request.withMethod { $0.describeRequest?(message, request) }
  }

  /// Returns false if an interceptor rejects the request, which ends the call. A watch is admitted by `admitWatch`, because
  /// its rejection must not end the stream.
  @inline(__always)
  func admitRequest(_ slot: CallSlot, isStream: Bool) -> Bool {
    guard slot.request.isOpen, !(isStream && slot.request.kind == .watch),
      let rejection = interceptors.admit(slot.request)
    else { return true }
    reject(slot, rejection, after: isStream ? 0 : slot.request.rejectionDelayNanoseconds)
    return false
  }

  private func reject(_ slot: CallSlot, _ status: RPCStatus, after nanoseconds: UInt64) {
    guard nanoseconds > 0 else { return abort(slot, status) }
    slot.hasMessage = true
    let id = slot.id
    let delay = TimeAmount.nanoseconds(Int64(clamping: nanoseconds))
    eventLoop.assumeIsolatedUnsafeUnchecked().scheduleTask(in: delay) {
      self.abort(id, status)
      self.flush()
    }
  }

  /// Ends the request of a message in a stream, unless the call has ended meanwhile.
  func endStreamRequest(_ id: CallID) {
    guard let slot = runningSlot(id), slot.request.isOpen else { return }
    // Events are reported by `watchSent`. A renewal is charged with the responses since the previous one.
    if slot.request.kind == .renewal {
      slot.request.bytesOut = exchange(&slot.responseBytes, with: 0)
    }
    interceptors.end(slot.request, at: now())
  }

  /// Ends the request of a call that has ended. A call without a message is a request too, unless it is a stream that
  /// was admitted.
  @inline(__always)
  func endRequest(_ slot: CallSlot, _ status: RPCStatus, at now: UInt64) {
    guard let api = slot.api else { return }
    let request = slot.request
    if !request.isOpen {
      if slot.wasDispatched { return }
      open(slot, api, at: slot.startTime)
    }
    request.setResult(status)
    request.bytesOut = slot.responseBytes
    interceptors.end(request, at: now)
  }

  /// Reads the revision and the attributes from the beginning of a call's first response message.
  @inline(__always)
  func noteResponse(_ slot: CallSlot, _ message: UnsafeRawBufferPointer) {
    guard interceptors.needsResponses, !slot.isResponseNoted, !message.isEmpty else { return }
    slot.isResponseNoted = true
    let request = slot.request
    guard request.isOpen else { return }
    // The service may have noted a more exact revision.
    let noted: Int64 = request.revision
    request.method.describeResponse?(message, request)
    if noted != 0 { request.revision = noted }
    guard request.method.isLongLived else { return }
    let info: MethodInfo = methods[slot.method].info
    if info.responseStreaming, !info.requestStreaming { interceptors.startStream(request) }
  }
}

extension ServerCall {
  /// The call as interceptors see it; nil for the server's own calls. A stream keeps its user between its requests.
  package var clientRequest: ClientRequest? {
    loop.knownSlot(id).flatMap { $0.api == nil ? nil : $0.request }
  }

  /// Records the caller's name for the interceptors, and as the source of its connection.
  package func noteUser(_ name: [UInt8]) {
    guard let slot = loop.knownSlot(id), slot.api != nil else { return }
    name.withUnsafeBytes { slot.request.setUser($0) }
    if slot.connection?.tokenUser.isEmpty == true { slot.connection?.tokenUser = name }
  }

  /// Records the revision that the request has written, in place of the one in its response.
  package func noteRevision(_ revision: Int64) {
    guard let slot = loop.knownSlot(id), slot.request.isOpen else { return }
    slot.request.revision = revision
  }

  /// Reports the start of a response stream whose first message may take long.
  package func noteStreamStarted() {
    guard let slot = loop.knownSlot(id), slot.request.isOpen else { return }
    loop.interceptors.startStream(slot.request)
  }

  /// Begins the next phase of the call's request. `now` is in nanoseconds of the monotonic clock; by default it is the
  /// time that the loop has cached.
  package func enter(_ phase: RequestPhase, at now: UInt64? = nil) {
    guard let slot = loop.knownSlot(id), slot.request.isOpen else { return }
    slot.request.enter(phase, at: now ?? loop.cachedTime)
  }

  /// Sets the result of the stream's message that the service is handling, if it fails without ending the call at once.
  package func noteFailure(_ status: RPCStatus) {
    guard let slot = loop.knownSlot(id), slot.request.isOpen else { return }
    slot.request.setResult(status)
  }

  /// Asks the interceptors about the watch that the current message creates. The result is nil for the server's own
  /// watches. Otherwise the service must report the watch's end with `InterceptorChain.watchClosed`.
  package func admitWatch() throws(RPCStatus) -> ClientWatch? {
    guard let slot = loop.knownSlot(id), slot.request.isOpen else { return nil }
    if let rejection = loop.interceptors.admit(slot.request) { throw rejection }
    return loop.interceptors.openWatch(slot.request)
  }
}
