import DequeModule
import MartletBase
import MartletHTTP2
import NIOCore
import Synchronization

/// One call of an `RPCClient`. Confined to the client's event loop; the `async` functions may be
/// called from anywhere and hop there.
package final class ClientCall: @unchecked Sendable {
  typealias Reply = Result<[UInt8]?, RPCError>

  let eventLoop: any EventLoop
  /// In whose name the process makes a call to itself.
  package let caller: CallerIdentity
  private let options: CallOptions
  private let inputBufferedBytesMax: Int
  package let division: ResponseDivision
  /// Where requests go; nil before the call has begun and after it has ended.
  private var output: (any RequestOutput)?
  private var wasSent = false
  /// Request messages that wait for the beginning of the call.
  private var unsent: [SharedBytes] = []
  private var isHalfClosed = false
  private var inbox: Deque<[UInt8]> = []
  private var inboxBytes = 0
  /// The inbox and what the reader has got since it last asked, as counted in `caller.relayed`.
  private var relayedBytes = 0 {
    didSet { caller.relayed?.add(relayedBytes - oldValue) }
  }
  private(set) var isPaused = false
  package private(set) var end: CallEnd?
  /// Whether `end` is set, for other threads.
  let hasEnded = Atomic<Bool>(false)
  /// Gets the next reply.
  private var reader: ((Reply) -> Void)?
  private var readsToEnd = false
  private var writers: [CheckedContinuation<Void, Never>] = []
  private var timer: Scheduled<Void>?

  init(
    _ starter: any CallStarter,
    _ options: CallOptions,
    as caller: CallerIdentity,
    division: ResponseDivision
  ) {
    eventLoop = starter.eventLoop
    inputBufferedBytesMax = starter.inputBufferedBytesMax
    self.options = options
    self.caller = caller
    self.division = division
  }

  deinit { caller.relayed?.add(-relayedBytes) }

  /// The least length, in bytes, of the parts that `next` returns with `ResponseDivision.parts`. A shorter one is
  /// the last, and the call has ended well.
  var partBytes: Int { inputBufferedBytesMax }

  // MARK: From the caller

  /// The next response message, or part; nil after the last, when the call ended well.
  func next(
    afterStarting start: (@Sendable () -> Void)? = nil
  ) async throws(RPCError) -> [UInt8]? {
    try await read(toEnd: false, start: start)
  }

  /// The next response message and all that have arrived with it; none after the last, when the call ended well.
  func nextBatch() async throws(RPCError) -> [[UInt8]] {
    let batch: Result<[[UInt8]], RPCError> = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        eventLoop.execute {
          self.take(toEnd: false) { reply in
            guard case .success(let first?) = reply else {
              return continuation.resume(returning: reply.map { _ in [] })
            }
            // After the rest of the current read from the socket.
            self.eventLoop.execute {
              var messages = [first]
              while !self.inbox.isEmpty { messages.append(self.popInbox()) }
              continuation.resume(returning: .success(messages))
            }
          }
        }
      }
    } onCancel: {
      cancel()
    }
    return try batch.get()
  }

  /// Returns when the call has ended well.
  func done(afterStarting start: @escaping @Sendable () -> Void) async throws(RPCError) {
    _ = try await read(toEnd: true, start: start)
  }

  /// The only response message, when the call has ended well.
  func only(afterStarting start: @escaping @Sendable () -> Void) async throws(RPCError) -> [UInt8] {
    try Self.only(await read(toEnd: true, start: start))
  }

  /// The only message of a call that has ended well.
  static func only(_ message: [UInt8]?) throws(RPCError) -> [UInt8] {
    guard let message else { throw .noResponse }
    return message
  }

  private func read(
    toEnd: Bool,
    start: (@Sendable () -> Void)? = nil
  ) async throws(RPCError) -> [UInt8]? {
    let reply = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        // A call that is still to begin has nothing in the event loop's queue.
        if let start, eventLoop.inEventLoop {
          start()
          return take(toEnd: toEnd) { continuation.resume(returning: $0) }
        }
        eventLoop.execute {
          start?()
          self.take(toEnd: toEnd) { continuation.resume(returning: $0) }
        }
      }
    } onCancel: {
      cancel()
    }
    return try reply.get()
  }

  /// Sends a request message, and waits while the server is slow to take them.
  func send(_ message: SharedBytes) async {
    await withTaskCancellationHandler {
      await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
        eventLoop.execute {
          self.write(message)
          if self.mustWaitToWrite {
            self.writers.append(continuation)
          } else {
            continuation.resume()
          }
        }
      }
    } onCancel: {
      cancel()
    }
  }

  /// Cancels the call, unless it has ended.
  func cancel() {
    // A program may release a stream after it has closed its client and shut down its own event loops.
    guard !hasEnded.load(ordering: .acquiring) else { return }
    eventLoop.execute { self.stop(.canceled) }
  }

  // MARK: On the loop

  /// Starts the timer that ends the call when its timeout has passed.
  func startTimer() {
    guard options.timeout != nil || options.silenceTimeout != nil else { return }
    let now = NIODeadline.now()
    setTimer(now: now, deadline: options.timeout.map { now + $0 } ?? .distantFuture, seenBytes: 0)
  }

  private func setTimer(now: NIODeadline, deadline: NIODeadline, seenBytes: Int) {
    let time = options.silenceTimeout.map { min(now + $0, deadline) } ?? deadline
    timer = eventLoop.scheduleTask(deadline: time) {
      let bytes = self.receivedBytes
      guard time < deadline, bytes > seenBytes else { return self.stop(.deadlineExceeded) }
      self.setTimer(now: .now(), deadline: deadline, seenBytes: bytes)
    }
  }

  /// How much of the response has arrived over a connection, including an incomplete message; 0 after the end.
  var receivedBytes: Int {
    guard let call = output as? ConnectionCall else { return 0 }
    return call.connection.slot(call.id)?.stream?.receivedBytes ?? 0
  }

  var compressesRequests: Bool { options.compressesRequests }
  var responseBytesMax: Int { options.responseBytesMax }
  var isAbandonable: Bool { options.isAbandonable }

  /// The call has begun: sends what was written so far.
  package func attach(_ output: any RequestOutput) {
    eventLoop.assertInEventLoop()
    self.output = output
    wasSent = true
    let messages = unsent
    unsent = []
    for message in messages { message.withUnsafeBytes { output.send($0) } }
    if isHalfClosed { output.halfClose() }
    resumeWriters()
  }

  func write(_ message: SharedBytes) {
    eventLoop.assertInEventLoop()
    guard end == nil, !isHalfClosed else { return }
    guard let output else { return unsent.append(message) }
    message.withUnsafeBytes { output.send($0) }
  }

  func halfClose() {
    guard end == nil, !isHalfClosed else { return }
    isHalfClosed = true
    output?.halfClose()
  }

  package func received(_ message: UnsafeRawBufferPointer) {
    eventLoop.assertInEventLoop()
    if division == .parts, !inbox.isEmpty {
      inbox[0].append(contentsOf: message)
    } else {
      inbox.append([UInt8](message))
    }
    inboxBytes += message.count
    relayedBytes += message.count
    if inboxBytes > inputBufferedBytesMax, !isPaused, !readsToEnd {
      isPaused = true
      output?.setPaused(true)
    }
    if !readsToEnd { serveReader() }
  }

  package func finish(_ end: CallEnd) {
    eventLoop.assertInEventLoop()
    guard self.end == nil else { return }
    self.end = end
    hasEnded.store(true, ordering: .releasing)
    output = nil
    unsent = []
    timer?.cancel()
    timer = nil
    serveReader()
    resumeWriters()
  }

  package func becameWritable() {
    if !mustWaitToWrite { resumeWriters() }
  }

  /// Ends the call on this side, and tells the server.
  func stop(_ status: RPCStatus) {
    guard end == nil else { return }
    output?.cancel()
    inbox = []
    finish(CallEnd(status, mayHaveBeenProcessed: wasSent))
  }

  private func resumeWriters() {
    let waiting = writers
    writers = []
    for writer in waiting { writer.resume() }
  }

  private var mustWaitToWrite: Bool {
    guard end == nil else { return false }
    guard let output else { return true }
    return !output.isWritable
  }

  /// Calls `reader` with the next reply, at once if there is one. With `toEnd`, that is the only one of the call, when
  /// it has ended.
  func take(toEnd: Bool, _ reader: @escaping (Reply) -> Void) {
    eventLoop.assertInEventLoop()
    guard self.reader == nil else {
      // The first reader continues to wait.
      let status = RPCStatus(.failedPrecondition, "two tasks read one call at the same time")
      return reader(.failure(RPCError(status, mayHaveBeenProcessed: true)))
    }
    self.reader = reader
    readsToEnd = toEnd
    relayedBytes = inboxBytes
    serveReader()
  }

  /// Gives the reader, if one waits, its reply if there is one yet.
  private func serveReader() {
    guard let reader, let reply = reply() else { return }
    self.reader = nil
    reader(reply)
  }

  private func reply() -> Reply? {
    if readsToEnd {
      guard let end else { return nil }
      guard end.status == .ok else { return .failure(end.error) }
      guard inbox.count <= 1 else { return .failure(.extraResponse) }
      return .success(inbox.first)
    }
    if division == .parts, inboxBytes < partBytes {
      // The rest of a response is returned only when the call has ended well; that of a failed call is
      // useless.
      guard let end else { return nil }
      guard end.status == .ok else { return .failure(end.error) }
    }
    if !inbox.isEmpty { return .success(popInbox()) }
    guard let end else { return nil }
    return end.status == .ok ? .success(nil) : .failure(end.error)
  }

  private func popInbox() -> [UInt8] {
    let message = inbox.removeFirst()
    inboxBytes -= message.count
    if isPaused, inboxBytes <= inputBufferedBytesMax / 2 {
      isPaused = false
      output?.setPaused(false)
    }
    return message
  }
}
