import Histogram
import MartletBase
import MartletHTTP2
import MartletProto
import MartletRPC
import NIOCore

/// One event loop's share of the watches, with its connections, streams and received events.
///
/// Confined to its event loop, except for the methods that return futures.
final class WatchReceiver: ClientCallDelegate, @unchecked Sendable {
  /// The part of the watches that one event loop handles.
  struct Share {
    var connections: Int
    var streams: Int
    var slowStreams: Int
    /// The number of its first watch, counted over all event loops.
    var firstWatcher: Int
  }

  private struct Stream {
    var isSlow: Bool
    var firstWatcher: Int
    var created = 0
    var call: CallID?
    var connection: ClientLoopConnection?
  }

  private static let path = "/etcdserverpb.Watch/Watch"
  private static let checkSeconds: Int64 = 1

  private let options: WatchLoadOptions
  private let share: Share
  private var streams: [Stream]
  private let connections: LoadConnections<WatchResult>
  private var message = ByteWriter(capacity: 256)
  private var creating: Int
  private var result = WatchResult()
  private var expected = Int.max
  private var lastEventSeen = 0
  private var idleSeconds = 0

  init(_ options: WatchLoadOptions, share: Share, on eventLoop: any EventLoop) {
    self.options = options
    self.share = share
    connections = LoadConnections(on: eventLoop)
    streams = (0..<share.streams + share.slowStreams).map { number in
      Stream(
        isSlow: number >= share.streams,
        firstWatcher: share.firstWatcher + number * options.watchersPerStream
      )
    }
    creating = streams.count * options.watchersPerStream
  }

  /// The number of events that the watches on streams that are not slow should receive for all puts.
  var eventsExpected: Int {
    var sum = 0
    for stream in streams where !stream.isSlow {
      for number in 0..<options.watchersPerStream {
        let key = (stream.firstWatcher + number) % options.watchedKeys
        sum += options.total.share(key, of: options.watchedKeys)
      }
    }
    return sum
  }

  /// Connects and creates all watches. Succeeds when the server has confirmed them. May be called on
  /// any thread.
  func open(_ addresses: [RPCAddress]) -> EventLoopFuture<Void> {
    connections.connect(share.connections + share.slowStreams, to: addresses, delegate: self) {
      self.openStreams(authority: addresses[0].description)
    }
    return connections.ready.futureResult
  }

  private func openStreams(authority: String) {
    let headers = RequestHeaders.block(path: Self.path, authority: authority)
    for number in streams.indices {
      // A slow stream has a connection of its own, so that its unread data does not block other
      // streams.
      let index =
        number < share.streams
        ? number % share.connections : share.connections + number - share.streams
      guard let call = connections[index].start(headers: headers, token: number) else {
        return connectionClosed()
      }
      streams[number].call = call
      streams[number].connection = connections[index]
      for watcher in 0..<options.watchersPerStream {
        create(streams[number].firstWatcher + watcher, on: call, of: connections[index])
      }
    }
  }

  private func create(_ watcher: Int, on call: CallID, of connection: ClientLoopConnection) {
    let key = KeyChooser.key(watcher % options.watchedKeys, bytes: options.keySize)
    message.removeAll()
    key.withUnsafeBytes { message.append(field: 1, content: $0) }
    if options.prevKv { message.append(field: 6, varint: UInt64(1)) }
    message.closeField(1, since: 0)
    connection.send(call, message.bytes)
  }

  /// Succeeds when all events have been received, or when none has come for `options.idleSeconds`. May
  /// be called on any thread.
  func finish(expecting count: Int) -> EventLoopFuture<WatchResult> {
    connections.eventLoop.execute {
      self.expected = count
      self.checkIdle()
      if self.result.events >= count { self.end() }
    }
    return connections.done.futureResult
  }

  private func checkIdle() {
    guard !connections.isOver else { return }
    idleSeconds = result.events == lastEventSeen ? idleSeconds + Int(Self.checkSeconds) : 0
    lastEventSeen = result.events
    if idleSeconds > options.idleSeconds { return end() }
    connections.eventLoop.scheduleTask(in: .seconds(Self.checkSeconds)) { self.checkIdle() }
  }

  private func end() {
    result.missing = max(expected - result.events, 0)
    connections.finish(result)
  }

  // MARK: What the server sends

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    connections.eventLoop.assertInEventLoop()
    var scanner = WireScanner(message)
    while let field = try? scanner.next() {
      switch (field.number, field.value) {
      case (11, .content(let event)):
        if !streams[token].isSlow { note(event) }
      case (3, .varint(1)): noteCreated(token)
      case (4, .varint(1)): connections.fail(LoadError(description: "the server canceled a watch"))
      default: continue
      }
    }
  }

  private func noteCreated(_ token: Int) {
    creating -= 1
    streams[token].created += 1
    if streams[token].isSlow, streams[token].created == options.watchersPerStream,
      let call = streams[token].call
    {
      streams[token].connection?.setPaused(call, true)
    }
    if creating == 0 { connections.ready.succeed(()) }
  }

  @inline(__always)
  private func note(_ event: UnsafeRawBufferPointer) {
    let now = NIODeadline.now().uptimeNanoseconds
    result.events += 1
    result.end = now
    if let stamp = TimedPutWorkload.stamp(ofEvent: event), stamp < now {
      result.latencies.record(max((now - stamp) / 1000, 1))
    }
    if result.events == expected { end() }
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    connections.fail(LoadError(description: "a watch stream ended: \(end.status)"))
  }

  func connectionClosed() { connections.fail(LoadError.connectionLost) }
}

/// Puts values that begin with the time of the put.
struct TimedPutWorkload: Workload {
  static let stampBytes = 8

  private var puts: PutWorkload
  var paths: [String] { puts.paths }

  init(_ options: KeyOptions) {
    puts = PutWorkload(options, keys: KeyChooser(options, loop: 0, loopCount: 1))
  }

  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    let now = NIODeadline.now().uptimeNanoseconds.littleEndian
    puts.value.withUnsafeMutableBytes { $0.storeBytes(of: now, as: UInt64.self) }
    return puts.nextRequest(client: client, into: &message)
  }

  /// The time in the value of an encoded event, when it was put.
  @inline(__always)
  static func stamp(ofEvent event: UnsafeRawBufferPointer) -> UInt64? {
    guard let pair = content(2, of: event), let value = content(5, of: pair),
      value.count >= stampBytes
    else { return nil }
    return UInt64(littleEndian: value.loadUnaligned(as: UInt64.self))
  }

  @inline(__always)
  private static func content(
    _ number: Int,
    of message: UnsafeRawBufferPointer
  ) -> UnsafeRawBufferPointer? {
    var scanner = WireScanner(message)
    while let field = try? scanner.next() {
      if field.number == number, case .content(let bytes) = field.value { return bytes }
    }
    return nil
  }
}
