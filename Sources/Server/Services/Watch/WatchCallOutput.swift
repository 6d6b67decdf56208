import Logging
import MartletBase
import MartletConfiguration
import MartletEvents
import MartletMVCC
import MartletMember
import MartletRPC
import MartletRPCServer
import MartletTelemetry
import MartletWatch
import NIOCore

/// Sends the responses of a watch hub on their calls, and applies back-pressure: a call takes no more when
/// its buffer is full, or when it has used its share of the bytes that all watch streams of the loop may
/// buffer, or while its user is over a limit of bytes read.
final class WatchCallOutput: WatchOutput {
  private let loop: RequestLoop
  /// Called on the event loop when a call takes more again for which the hub has called `notifyWhenWritable`.
  var becameWritable: (CallID) -> Void = { _ in }
  /// Bytes that may wait for the client of one stream.
  private(set) var shareBytes = WatchCallOutput.callBufferBytes
  /// Calls that have used their share although their buffers are not full. There is no signal when these take
  /// more again, so they are checked repeatedly.
  private var waiting: [CallID] = []
  private var isCheckScheduled = false
  /// The calls that may buffer `deepBufferBytes`.
  private var deepCalls: [CallID] = []

  /// Bytes that may wait for the clients of all watch streams of a loop together. Each stream may exceed its share by one
  /// response, and the deep buffers add a quarter.
  private let budgetBytes: Int
  private static let callBufferBytes = RPCServerConfiguration().outputBufferedBytesMax
  /// A watch that is behind gets one buffer's worth of events per scan, and on a busy machine even a short scan takes many
  /// milliseconds. A few busy streams therefore buffer more than other calls.
  private let deepBufferBytes: Int
  private let deepCallsMax: Int
  /// No gRPC client accepts a longer message.
  private static let messageBytesMax: Int = Int(Int32.max)
  /// A caller in this process that assembles a message needs several times its length.
  private let assembledBytesMax: Int
  private static let checkInterval = TimeAmount.milliseconds(10)

  init(loop: RequestLoop) {
    self.loop = loop
    let memory: MemoryPlan = loop.shared.settings.memory
    budgetBytes = memory.watchOutputBytesMax
    deepBufferBytes = max(memory.deepWatchBufferBytes, Self.callBufferBytes)
    deepCallsMax = min(16, max(1, budgetBytes / 4 / deepBufferBytes))
    assembledBytesMax = memory.assembledMessageBytesMax
  }

  var header: ResponseHeader { loop.shared.header }

  func divideBudget(among streamCount: Int) {
    shareBytes = min(max(budgetBytes / max(streamCount, 1), 1), Self.callBufferBytes)
  }

  func bufferBytes(of stream: UInt64) -> Int {
    mayBufferDeeply(CallID(rawValue: stream)) ? deepBufferBytes : Self.callBufferBytes
  }

  func isWritable(_ stream: UInt64) -> Bool {
    guard let call = loop.calls.call(CallID(rawValue: stream)), !loop.calls.isShortOfMemory else {
      return false
    }
    if loop.limits.delaysEvents(on: call) { return false }
    if isWithinShare(call) { return true }
    // A call that takes nothing although its buffer is empty has lost its stream.
    guard (1..<deepBufferBytes).contains(call.bufferedBytes), mayBufferDeeply(call.id) else {
      return false
    }
    if !deepCalls.contains(call.id) { deepCalls.append(call.id) }
    return true
  }

  private func isWithinShare(_ call: ServerCall) -> Bool {
    call.isWritable && (shareBytes == Self.callBufferBytes || call.bufferedBytes < shareBytes)
  }

  /// Whether the call has a deep buffer, or one is free. A call gives up its own by draining it.
  private func mayBufferDeeply(_ id: CallID) -> Bool {
    if deepCalls.count < deepCallsMax || deepCalls.contains(id) { return true }
    deepCalls.removeAll { loop.calls.call($0).map(isWithinShare) ?? true }
    return deepCalls.count < deepCallsMax
  }

  func notifyWhenWritable(_ stream: UInt64) {
    guard let call = loop.calls.call(CallID(rawValue: stream)) else { return }
    if call.isWritable {
      waiting.append(call.id)
      scheduleCheck()
      return
    }
    call.whenWritable { [loop, self] call in
      let id = call.id
      // The hub must be called later, because the connection is in the middle of writing.
      nonisolated(unsafe) let output = self
      loop.eventLoop.execute { output.becameWritable(id) }
    }
  }

  private func scheduleCheck() {
    guard !isCheckScheduled else { return }
    isCheckScheduled = true
    nonisolated(unsafe) let output = self
    loop.eventLoop.scheduleTask(in: Self.checkInterval) { output.checkWaiting() }
  }

  /// Checks which of the waiting calls take more again.
  private func checkWaiting() {
    isCheckScheduled = false
    let calls = waiting
    waiting = []
    for id in calls {
      guard let call = loop.calls.call(id) else { continue }
      if isWithinShare(call), !loop.limits.delaysEvents(on: call) {
        becameWritable(id)
      } else {
        notifyWhenWritable(id.rawValue)
      }
    }
  }

  func send(
    _ stream: UInt64,
    _ head: UnsafeRawBufferPointer,
    _ body: UnsafeRawBufferPointer
  ) {
    call(of: stream, sending: head.count + body.count)?.send { writer in
      writer.append(head)
      writer.append(body)
    }
  }

  func send(_ stream: UInt64, _ head: UnsafeRawBufferPointer, shared body: SharedBytes) {
    call(of: stream, sending: head.count + body.count)?.send(head: head, body: body)
  }

  func messageBytesMax(of stream: UInt64) -> Int {
    call(of: stream)?.assemblesMessages == true ? assembledBytesMax : Self.messageBytesMax
  }

  func beginMessage(_ stream: UInt64, length: Int) {
    call(of: stream)?.beginMessage(length: length)
  }

  func sendPart(_ stream: UInt64, _ part: SharedBytes) {
    call(of: stream, sending: part.count)?.sendPart(part)
  }

  func abort(_ stream: UInt64, because fault: WatchStreamFault) {
    let reason: String =
      switch fault {
      case .read(.compacted): "the revision was compacted while the client was reading it"
      case .read: "the revision could not be read"
      case .tooManyRequests: "too many responses were waiting for the end of the revision"
      }
    warn("ended a watch stream within a large revision", stream, ["reason": .string(reason)])
    let status: RPCStatus = .unavailable("martlet: the watch stream was interrupted: \(reason)")
    // The end of the call closes the stream, and the hub must be called later.
    loop.eventLoop.execute { [loop] in
      loop.calls.abort(CallID(rawValue: stream), status)
      loop.calls.flush()
    }
  }

  /// Logs a warning about the client of a stream, unless there are too many.
  func warn(_ message: Logger.Message, _ stream: UInt64, _ details: Logger.Metadata) {
    guard let call = call(of: stream), let suppressed = loop.responder.cutOffs.admit() else {
      return
    }
    var fields: Logger.Metadata = details
    fields["remote"] = .string(call.peerAddress)
    if let name = call.peerCommonName { fields["common-name"] = .string(name) }
    fields.addSuppressedCount(suppressed)
    loop.shared.logger.warning(message, metadata: fields)
  }

  @inline(__always)
  private func call(of stream: UInt64, sending bytes: Int) -> ServerCall? {
    guard let call = call(of: stream) else { return nil }
    loop.limits.chargeEvents(bytes: bytes, on: call)
    return call
  }

  /// Nil once the member has found damage. Its streams are about to end with UNAVAILABLE, after which clients resume
  /// their watches elsewhere; they would not resume a watch that the hub has cancelled.
  private func call(of stream: UInt64) -> ServerCall? {
    loop.shared.status.integrity.isUntrusted ? nil : loop.calls.call(CallID(rawValue: stream))
  }
}
