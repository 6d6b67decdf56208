package import MartletHTTP2
import MartletRPC

// The head of a request.
extension ServerConnection {
  package func headerField(
    _ stream: HTTP2Stream,
    name: UnsafeRawBufferPointer,
    value: UnsafeRawBufferPointer
  ) {
    if stream.tag == 0 { openSlot(for: stream) }
    guard stream.tag > 0, !Self.isIgnored(name) else { return }
    let slot = loop.slots[stream.tag - 1]
    // Later fields are trailers, which have no meaning in a request.
    guard slot.phase == .headers else { return }
    if !takeKnownField(slot, name, value) { slot.metadata.append(name: name, value: value) }
  }

  @inline(never)
  private func openSlot(for stream: HTTP2Stream) {
    loop.enterTurn()
    guard loop.openSlot(self, stream) == nil else { return }
    stream.tag = Self.endedTag
    http2?.reset(stream, errorCode: Self.refusedStreamCode)
  }

  @inline(__always)
  private static func isIgnored(_ name: UnsafeRawBufferPointer) -> Bool {
    name.isEqual(to: "te") || name.isEqual(to: ":scheme") || name.isEqual(to: "user-agent")
      || name.isEqual(to: "grpc-accept-encoding")
  }

  /// Handles the fields of the protocol itself, without copying them. Returns false when the field is to be
  /// kept as metadata.
  private func takeKnownField(
    _ slot: CallSlot,
    _ name: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer
  ) -> Bool {
    switch name.count {
    case 5:
      guard name.isEqual(to: ":path") else { return false }
      guard let method = loop.paths.find(value) else { return false }
      slot.method = method
      return true
    case 7:
      guard name.isEqual(to: ":method"), value.isEqual(to: "POST") else { return false }
      slot.isPost = true
      return true
    case 10:
      return name.isEqual(to: ":authority") && isUsualAuthority(value)
    case 12:
      return takeContentTypeOrTimeout(slot, name, value)
    case 13:
      guard name.isEqual(to: "grpc-encoding") else { return false }
      guard !value.isEqual(to: "identity") else { return true }
      slot.encoding = value.isEqual(to: "gzip") ? .gzip : .unknown
      return slot.encoding == .gzip
    case 14:
      // Browsers use HTTP/2 only with TLS, and then always send this field.
      if name.isEqual(to: "sec-fetch-site") { slot.isFromBrowser = true }
      return false
    case 18:
      guard name.isEqual(to: "client-api-version") else { return false }
      slot.clientVersion = loop.clientVersions.place(of: value)
      return true
    default:
      return false
    }
  }

  private func takeContentTypeOrTimeout(
    _ slot: CallSlot,
    _ name: UnsafeRawBufferPointer,
    _ value: UnsafeRawBufferPointer
  ) -> Bool {
    if name.isEqual(to: "content-type") {
      slot.contentType = Self.isGRPC(value) ? .grpc : .other
      return slot.contentType == .grpc
    }
    guard name.isEqual(to: "grpc-timeout") else { return false }
    if let timeout = CallTimeout.parse(value) {
      slot.deadline = slot.startTime + timeout
      return true
    }
    slot.isTimeoutMalformed = true
    return false
  }

  /// Whether this is `application/grpc`, which `+` and the name of a codec, or parameters, may follow. The
  /// messages are read as protobuf whatever the codec is called, as by grpc-go.
  private static func isGRPC(_ value: UnsafeRawBufferPointer) -> Bool {
    guard value.hasPrefix("application/grpc") else { return false }
    guard value.count > 16 else { return true }
    let rest = UnsafeRawBufferPointer(rebasing: value[16...])
    return rest[0] == UInt8(ascii: ";") || rest[0] == UInt8(ascii: "+")
  }

  package func headersComplete(_ stream: HTTP2Stream, kind: HTTP2HeadersKind, endStream: Bool) {
    guard kind == .request, stream.tag > 0 else { return }
    let slot = loop.slots[stream.tag - 1]
    guard slot.phase == .headers else { return }
    // The timer is set later, and only for calls. `.max` says until then that there is none to clear.
    let deadline = slot.deadline
    slot.deadline = .max
    if restriction != nil, rejectsAnonymous(slot, stream, endStream: endStream) { return }
    if slot.contentType == .grpc, slot.isPost {
      startCall(slot, stream, deadline: deadline)
    } else {
      startPlain(slot, stream, endStream: endStream)
    }
  }

  private static let noCallsHere = ResponseHeaders.trailersOnly(
    .unimplemented("this address serves no gRPC"),
    httpStatus: 404
  )

  private func startCall(_ slot: CallSlot, _ stream: HTTP2Stream, deadline: UInt64) {
    guard listener.servesCalls else {
      refuse(slot, stream, Self.noCallsHere, code: .unimplemented)
      return
    }
    slot.phase = .call
    if slot.method >= 0 { loop.noteStarted(slot, on: self) }
    if let refusal = refusal(slot) {
      loop.end(slot, refusal)
      return
    }
    if slot.encoding == .unknown {
      refuseEncoding(slot)
      return
    }
    loop.begin(slot, deadline: deadline)
  }

  /// The error in the headers of a call, worded as by grpc-go; nil if it is valid.
  private func refusal(_ slot: CallSlot) -> RPCStatus? {
    if slot.metadata.isOverflown { return Metadata.tooLarge }
    guard countMetadata(slot) else {
      return .resourceExhausted("too much request metadata on a connection")
    }
    if slot.isTimeoutMalformed {
      let text = slot.metadata.value(named: "grpc-timeout").map { String($0) } ?? ""
      return .internal("malformed grpc-timeout: \(text)")
    }
    if slot.method < 0 { return unknownMethod(slot) }
    return slot.isFromBrowser ? refusal(ofBrowser: slot) : nil
  }

  private func refusal(ofBrowser slot: CallSlot) -> RPCStatus? {
    let verdict: BrowserPolicy.Verdict? = loop.configuration.browsers?.verdict(method: "POST") {
      wanted in slot.metadata.entries.first { $0.name == wanted }?.value
    }
    return verdict == .refuse ? RPCStatus(.permissionDenied, BrowserPolicy.refusal) : nil
  }

  /// Counts metadata of an unusual size towards what the connection holds. Returns false when that is too
  /// much.
  private func countMetadata(_ slot: CallSlot) -> Bool {
    guard slot.metadata.unusualBytes > 0 else { return true }
    slot.countedBytes = slot.metadata.unusualBytes
    partialBytes += slot.countedBytes
    return !holdsTooMuch
  }

  private func refuseEncoding(_ slot: CallSlot) {
    guard let stream = slot.stream else { return }
    let name = slot.metadata.value(named: "grpc-encoding").map { String($0) } ?? ""
    let status = RPCStatus.unimplemented(
      "grpc: Decompressor is not installed for grpc-encoding \"\(name)\""
    )
    refuse(
      slot,
      stream,
      ResponseHeaders.trailersOnly(status, extra: [("grpc-accept-encoding", "identity,gzip")]),
      code: status.code
    )
  }

  /// Answers a request with one header block and forgets it.
  func refuse(
    _ slot: CallSlot,
    _ stream: HTTP2Stream,
    _ headers: HeaderBlock,
    code: RPCCode
  ) {
    if slot.phase == .call, slot.method >= 0 {
      loop.noteEnded(slot, RPCStatus(code))
    }
    loop.closeSlot(slot)
    http2?.sendHeaders(stream, headers, endStream: true)
    loop.touch(self)
  }

  /// Begins a request that is not a valid gRPC call: it is for the HTTP handler, or refused as by grpc-go.
  private func startPlain(_ slot: CallSlot, _ stream: HTTP2Stream, endStream: Bool) {
    let httpMethod =
      slot.isPost
      ? "POST" : slot.metadata.value(named: ":method").map { String($0) } ?? ""
    if slot.contentType == .grpc {
      let status = RPCStatus.internal(
        "Received a HEADERS frame with :method \"\(httpMethod)\" which should be POST"
      )
      refuse(
        slot,
        stream,
        ResponseHeaders.trailersOnly(status, httpStatus: 405),
        code: status.code
      )
      return
    }
    guard slot.method < 0, listener.httpHandler != nil else {
      let type = slot.metadata.value(named: "content-type").map { String($0) } ?? ""
      let status = RPCStatus.invalidArgument("invalid gRPC request content-type \"\(type)\"")
      refuse(
        slot,
        stream,
        ResponseHeaders.trailersOnly(status, httpStatus: 415),
        code: status.code
      )
      return
    }
    guard !slot.metadata.isOverflown, countMetadata(slot) else {
      refuse(slot, stream, HeaderBlock([(":status", "431")]), code: .resourceExhausted)
      return
    }
    slot.phase = .httpBody
    slot.http = HTTP2RequestState(
      method: httpMethod,
      bodyBytesMax: loop.configuration.httpBodyBytesMax
    )
    if !endStream { startExchange(slot) }
  }

  private func unknownMethod(_ slot: CallSlot) -> RPCStatus {
    let path = slot.metadata.value(named: ":path").map { String($0) } ?? ""
    guard path.hasPrefix("/"), let end = path.lastIndex(of: "/"), end != path.startIndex else {
      return .unimplemented("malformed method name: \"\(path)\"")
    }
    let service = String(path[path.index(after: path.startIndex)..<end])
    let method = path[path.index(after: end)...]
    return loop.serviceNames.contains(service)
      ? .unimplemented("unknown method \(method) for service \(service)")
      : .unimplemented("unknown service \(service)\(loop.configuration.unknownServiceHint)")
  }
}
