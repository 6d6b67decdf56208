package import MartletBase
import MartletHTTP2
package import MartletRPC
package import NIOCore

/// A running call, as its service sees it: a small handle that may be kept, on the event loop.
///
/// A call may end at any time, because its client or its deadline ends it; whatever is done with a
/// handle after that has no effect. Code that continues on another thread must keep the `id`
/// instead, and pass it to the loop's `call(_:)` when it is back on the event loop.
package struct ServerCall {
  /// The loop outlives its calls, so the handle does not count a reference to it.
  package unowned(unsafe) let loop: RPCServerLoop
  package let id: CallID

  init(loop: RPCServerLoop, id: CallID) {
    self.loop = loop
    self.id = id
  }

  /// Whether the call can still be answered.
  package var isActive: Bool { loop.runningSlot(id) != nil }

  /// The client's deadline, if it set one.
  package var deadline: NIODeadline? {
    guard let slot = loop.knownSlot(id), slot.deadline != .max else { return nil }
    return .uptimeNanoseconds(slot.deadline)
  }

  /// The path of the call's method.
  package var path: String {
    guard let slot = loop.knownSlot(id), slot.method >= 0 else { return "" }
    return loop.methods[slot.method].info.path
  }

  /// The value of the request's `:authority`; empty when it had none.
  package var authority: String {
    guard let slot = loop.knownSlot(id) else { return "" }
    if let own = slot.metadata.value(named: ":authority") { return String(own) }
    return slot.connection?.authority ?? ""
  }

  /// The memory of the large message that the service is receiving, of which it may keep slices. Nil if there is
  /// none, or the memory is not the message's own.
  package func shareMessageBuffer() -> ByteBlock? {
    guard let slot = loop.knownSlot(id), slot.index == loop.deliveringSlot else { return nil }
    return slot.reader.shareBuffer()
  }

  /// Whether the client may send more than one message.
  package var isRequestStream: Bool {
    guard let slot = loop.runningSlot(id) else { return false }
    return loop.methods[slot.method].info.requestStreaming
  }

  /// Identifies the client, where clients take turns: it is that of the connection, and a later one may get the same.
  /// Each call that the process makes to itself has an identifier of its own, because the next one may be for another
  /// client.
  package var client: ObjectIdentifier? {
    guard let slot = loop.knownSlot(id) else { return nil }
    return slot.connection.map { ObjectIdentifier($0) } ?? ObjectIdentifier(slot)
  }

  /// The client's address as text, `10.0.0.7:41244`; empty when unknown.
  package var peerAddress: String {
    guard let slot = loop.knownSlot(id) else { return "" }
    return slot.connection?.peer.text ?? slot.local?.caller.address ?? ""
  }

  /// The CommonName of the certificate that the client proved to hold, see `PeerIdentity`; nil when
  /// there is none that was verified. The same for every call of a connection, and not a copy.
  package var peerCommonName: String? {
    guard let slot = loop.knownSlot(id) else { return nil }
    return slot.connection?.peerCommonName ?? slot.local?.caller.commonName
  }

  /// The serial number of that certificate.
  package var peerSerial: String? {
    guard let slot = loop.knownSlot(id) else { return nil }
    return slot.connection?.identity?.serial ?? slot.local?.caller.serial
  }

  /// For the calls that a service makes to others of the process in order to answer this one.
  package var caller: CallerIdentity {
    CallerIdentity(
      address: peerAddress,
      commonName: peerCommonName,
      token: header(named: "token") ?? header(named: "authorization")
    )
  }

  /// The client's version, which it sends as `client-api-version`; `unknown` when it has sent none.
  package var clientVersion: String {
    loop.clientVersions.name(of: loop.knownSlot(id)?.clientVersion ?? ClientVersions.unknown)
  }

  /// The first metadata value with this name, which must be in lower case. The fields of the
  /// protocol itself, `user-agent` among them, are not kept.
  package func header(named name: StaticString) -> String? {
    loop.knownSlot(id)?.metadata.value(named: name).map { String($0) }
  }

  /// Calls `body` with the first metadata value of this name, without a copy.
  package func withHeader<Result>(
    named name: StaticString,
    _ body: (UnsafeRawBufferPointer?) -> Result
  ) -> Result {
    body(loop.knownSlot(id)?.metadata.value(named: name))
  }

  /// All metadata that was kept, in the order of arrival.
  package var headers: [(name: String, value: String)] {
    loop.knownSlot(id)?.metadata.entries.filter { !$0.name.hasPrefix(":") } ?? []
  }

  /// Answers with one message, the one that `body` encodes, and OK.
  @inline(__always)
  package func respond(_ body: (inout ByteWriter) -> Void) {
    loop.respond(id, body)
  }

  /// Answers with one message that is encoded already, and OK. The bytes are sent from where they
  /// are, without a copy.
  package func respond(message: SharedBytes) {
    loop.respond(id, message: message)
  }

  /// Sends one message of a response stream.
  package func send(_ body: (inout ByteWriter) -> Void) {
    loop.send(id, body)
  }

  /// Sends one message of a response stream that is encoded already, without a copy.
  package func send(message: SharedBytes) {
    loop.send(id, message: message)
  }

  /// Begins a message of `length` bytes, all of which are then sent in parts with `sendPart`. If the call
  /// ends before that, the client gets an incomplete message and the status, which must be an error.
  package func beginMessage(length: Int) {
    loop.beginMessage(id, length: length)
  }

  /// Sends a part of the message that `beginMessage` began, without a copy.
  package func sendPart(_ part: SharedBytes) {
    loop.sendPart(id, part)
  }

  /// Sends one message of a response stream that consists of `head` and `body`. The body is sent
  /// without a copy, the head's bytes are copied.
  package func send(head: UnsafeRawBufferPointer, body: SharedBytes) {
    loop.send(id, head: head, body: body)
  }

  /// Sends the response headers now rather than with the first message, so that the client knows that its
  /// call has begun.
  package func sendHeaders() {
    loop.sendHeaders(id)
  }

  /// Ends the call.
  package func finish(_ status: RPCStatus) {
    loop.finish(id, status)
  }

  /// Whether the client reads fast enough. When false, send no more until `whenWritable` calls back.
  package var isWritable: Bool {
    guard let slot = loop.runningSlot(id) else { return false }
    return slot.stream?.isWritable ?? slot.local?.isWritable ?? false
  }

  /// Whether the caller is in this process and needs each message as a whole, so that sending it in parts saves no memory.
  package var assemblesMessages: Bool { loop.runningSlot(id)?.local?.assemblesMessages ?? false }

  /// How many bytes wait for the client to take them.
  package var bufferedBytes: Int {
    guard let slot = loop.runningSlot(id) else { return 0 }
    return slot.stream?.bufferedBytes ?? slot.local?.bufferedBytes ?? 0
  }

  /// Whether the client has left so much unread on the call's connection that its further calls wait.
  var leavesAnswersUnread: Bool { loop.runningSlot(id)?.connection?.mustWait ?? false }

  /// Makes `isWritable` false if at least a quarter of the usual amount waits for the client.
  package func holdBack() {
    guard let slot = loop.runningSlot(id), let stream = slot.stream else { return }
    slot.connection?.http2?.holdBack(stream)
  }

  /// Calls `callback` once: at once when the call is writable, else when it becomes so. Never
  /// called for a call that ends before. A second callback takes the place of the first.
  package func whenWritable(_ callback: @escaping (ServerCall) -> Void) {
    guard let slot = loop.runningSlot(id) else { return }
    if isWritable { callback(self) } else { slot.writableCallback = callback }
  }
}
