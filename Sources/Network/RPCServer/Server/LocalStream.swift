import DequeModule
import MartletBase
package import MartletRPC
import NIOCore

/// Takes the place of a connection and its stream for a call that the process makes to itself. Requests go straight to
/// the service. Responses are framed as on a connection, and wait here while the caller does not take them, so that
/// services see the same back-pressure. Confined to the event loop.
final class LocalStream: RequestOutput {
  private let loop: RPCServerLoop
  private let id: CallID
  private let call: ClientCall
  private var reader = MessageReader()
  /// What `reader` holds, as counted in the weight of the caller's connection.
  private var gatheredBytes: Int = 0 {
    didSet { caller.relayed?.add(gatheredBytes - oldValue) }
  }
  /// The rest of a message that the caller gets in parts.
  private var longBytesLeft: Int = 0
  /// The data that the caller has not read yet: all but the first `offset` bytes.
  private var waiting: Deque<SharedBytes> = []
  private var offset = 0
  private(set) var bufferedBytes = 0
  private var isPaused = false
  private var end: RPCStatus?

  /// How much the caller gets at a time, in bytes. It may pause after each piece.
  private static let pieceBytes = 64 << 10

  init(_ loop: RPCServerLoop, _ id: CallID, _ call: ClientCall) {
    self.loop = loop
    self.id = id
    self.call = call
  }

  deinit { caller.relayed?.add(-gatheredBytes) }

  var caller: CallerIdentity { call.caller }

  /// Whether each message is assembled in memory before the caller gets it.
  var assemblesMessages: Bool { call.division == .messages }

  /// Whether the caller has taken everything.
  var isWritable: Bool { waiting.isEmpty }

  // MARK: From the service

  func write(_ body: (inout ByteWriter) -> Void) {
    var writer = ByteWriter()
    body(&writer)
    guard waiting.isEmpty, !isPaused, writer.count <= Self.pieceBytes else {
      return write(SharedBytes(writer.takeBlock(nextCapacity: 0)))
    }
    pass(writer.bytes)
  }

  func write(_ bytes: SharedBytes) {
    waiting.append(bytes)
    bufferedBytes += bytes.count
    passWaiting()
  }

  func finish(_ status: RPCStatus) {
    end = status
    passWaiting()
  }

  private func passWaiting() {
    while !isPaused, let bytes = waiting.first {
      let piece = offset..<min(offset + Self.pieceBytes, bytes.count)
      bytes.withUnsafeBytes { pass(UnsafeRawBufferPointer(rebasing: $0[piece])) }
      offset = piece.upperBound
      bufferedBytes -= piece.count
      guard offset == bytes.count else { continue }
      waiting.removeFirst()
      offset = 0
    }
    if waiting.isEmpty, let end { call.finish(CallEnd(end, mayHaveBeenProcessed: true)) }
  }

  private func pass(_ bytes: UnsafeRawBufferPointer) {
    // They are copied, and a long message may be gathered before anything is written to a connection.
    loop.noteTraffic(bytes: bytes.count)
    if call.division == .parts { return call.received(bytes) }
    var rest: UnsafeRawBufferPointer = bytes
    while passNext(from: &rest) {}
    gatheredBytes = reader.heldBytes
  }

  /// Returns false when `rest` is used up.
  private func passNext(from rest: inout UnsafeRawBufferPointer) -> Bool {
    if longBytesLeft > 0 {
      let count: Int = min(longBytesLeft, rest.count)
      guard count > 0 else { return false }
      call.received(UnsafeRawBufferPointer(rebasing: rest[..<count]))
      rest = UnsafeRawBufferPointer(rebasing: rest[count...])
      longBytesLeft -= count
    } else if case .longMessagesInParts(let bytesMax) = call.division,
      let prefix = reader.takePrefix(from: &rest, ofMessageAbove: bytesMax)
    {
      longBytesLeft = MessageReader.length(inPrefix: prefix)
      prefix.withUnsafeBytes { call.received($0) }
    } else {
      guard case .message(let message, _) = reader.next(from: &rest, messageBytesMax: .max) else {
        return false
      }
      call.received(message)
    }
    return true
  }

  // MARK: From the caller

  func send(_ message: UnsafeRawBufferPointer) {
    guard let slot = loop.runningSlot(id) else { return }
    let bytesMax = loop.configuration.messageBytesMax
    guard message.count <= bytesMax else {
      return loop.abort(slot, .messageTooLarge(message.count, max: bytesMax))
    }
    loop.tally.countReceived(slot.method, bytes: message.count + MessageReader.prefixBytes)
    loop.hand(slot, loop.methods[slot.method], message)
  }

  func halfClose() {
    if let slot = loop.runningSlot(id) { loop.endRequest(slot) }
  }

  func setPaused(_ isPaused: Bool) {
    self.isPaused = isPaused
    guard !isPaused, !waiting.isEmpty else { return }
    // Not at once, because the caller is in the middle of taking a message.
    loop.eventLoop.assumeIsolatedUnsafeUnchecked().execute {
      self.passWaiting()
      guard self.isWritable else { return }
      self.call.becameWritable()
      if let slot = self.loop.runningSlot(self.id) { self.loop.becameWritable(slot) }
    }
  }

  func cancel() {
    waiting = []
    if let slot = loop.runningSlot(id) { loop.clientGone(slot) }
  }
}

extension RPCServer: LocalServer {
  package var localCallStarter: any CallStarter { loopForLocalCall }
}

extension RPCServerLoop: CallStarter {
  package var inputBufferedBytesMax: Int { 128 << 10 }

  package func start(_ call: ClientCall, _ path: MethodPath, _ options: CallOptions) {
    // The call may have been cancelled before it got here.
    guard call.end == nil else { return }
    var text = path.path
    let method = text.withUTF8 { paths.find(UnsafeRawBufferPointer($0)) }
    guard let method, takesLocalCalls, let slot = openSlot() else {
      let status: RPCStatus =
        method == nil ? .unimplemented("unknown method \(path.path)") : Self.stopped
      return call.finish(CallEnd(status, mayHaveBeenProcessed: false))
    }
    slot.phase = .call
    slot.method = method
    if let token = call.caller.token { slot.metadata.append(name: "token", value: token) }
    for (name, value) in options.metadata { slot.metadata.append(name: name, value: value) }
    if let version = slot.metadata.value(named: "client-api-version") {
      slot.clientVersion = clientVersions.place(of: version)
    }
    let stream = LocalStream(self, slot.id, call)
    slot.local = stream
    call.attach(stream)
    noteStarted(slot, on: nil)
    if slot.metadata.isOverflown { return end(slot, Metadata.tooLarge) }
    let deadline = options.timeout.map { slot.startTime + UInt64(max(0, $0.nanoseconds)) }
    begin(slot, deadline: deadline ?? .max)
  }

  private static let stopped = RPCStatus.unavailable("the server has stopped")

  /// Ends the calls that the process makes to itself, and refuses further ones. This is the last step, after all
  /// connections are closed.
  func stopLocalCalls() {
    takesLocalCalls = false
    for slot in slots where slot.phase == .call && slot.local != nil { abort(slot, Self.stopped) }
  }
}
