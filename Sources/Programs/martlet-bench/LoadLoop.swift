import Histogram
import MartletBase
import MartletHTTP2
import MartletRPC
import MartletTLS
import NIOCore
import Synchronization

/// One event loop's share of a load, with its connections, clients and results.
///
/// Confined to its event loop, except for `run` and `endedCount`.
final class LoadLoop<Load: Workload>: ClientCallDelegate, @unchecked Sendable {
  private var workload: Load
  private let share: LoadShare
  private let isTraced: Bool
  private let connections: LoadConnections<LoadResult>
  private var headers: [HeaderBlock] = []
  private var message = ByteWriter(capacity: 1024)
  private var clients: [Client]
  private var idle: [Int] = []
  private var started = 0
  private var begin: UInt64 = 0
  private var result = LoadResult()

  /// A client, which has at most one call in progress.
  private struct Client {
    var connection: Int
    /// When its current unit of work was due to start, in nanoseconds of uptime.
    var start: UInt64 = 0
    /// Whether the last response finished the client's unit of work.
    var unitIsDone = false
  }

  init(_ workload: Load, share: LoadShare, isTraced: Bool = false, on eventLoop: any EventLoop) {
    self.workload = workload
    self.share = share
    self.isTraced = isTraced
    connections = LoadConnections(on: eventLoop)
    clients = (0..<share.clients).map { Client(connection: $0 % share.connections) }
    if isTraced { result.trace.reserve(calls: share.total) }
  }

  /// The number of completed units of work.
  var endedCount: Int { connections.ended.load(ordering: .relaxed) }

  /// Connects and runs the whole share.
  func run(_ addresses: [RPCAddress], tls: ClientTLS? = nil) -> EventLoopFuture<LoadResult> {
    connections.connect(share.connections, to: addresses, tls: tls, delegate: self) {
      self.start(authority: addresses[0].description, isSecure: tls != nil)
    }
    return connections.done.futureResult
  }

  private func start(authority: String, isSecure: Bool) {
    headers = workload.paths.map {
      RequestHeaders.block(path: $0, authority: authority, isSecure: isSecure)
    }
    begin = NIODeadline.now().uptimeNanoseconds
    if share.rate == 0 {
      for client in clients.indices { startUnit(client, at: begin) }
    } else {
      idle = Array(clients.indices)
      pace()
    }
  }

  // MARK: Calls

  /// Starts a client's next unit of work, unless all have been started.
  private func startUnit(_ client: Int, at time: UInt64) {
    guard started < share.total else { return }
    started += 1
    clients[client].start = time
    call(client)
  }

  private func call(_ client: Int) {
    message.removeAll()
    let method = workload.nextRequest(client: client, into: &message)
    let connection = connections[clients[client].connection]
    let id = connection.startUnary(path: headers[method], message: message.bytes, token: client)
    if id == nil { end(client, isOK: false) }
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    connections.eventLoop.assertInEventLoop()
    clients[token].unitIsDone = workload.received(client: token, message)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    let isOK = end.status.code == .ok
    if isOK && !clients[token].unitIsDone {
      call(token)
      return
    }
    if !isOK { result.note("\(end.status)") }
    self.end(token, isOK: isOK)
  }

  private func end(_ client: Int, isOK: Bool) {
    let now = NIODeadline.now().uptimeNanoseconds
    if isOK {
      result.latencies.record(max((now - clients[client].start) / 1000, 1))
      if isTraced { result.trace.record(start: clients[client].start, end: now) }
    } else {
      result.failures += 1
    }
    if connections.ended.wrappingAdd(1, ordering: .relaxed).newValue == share.total {
      result.seconds = Double(now - begin) / 1e9
      connections.finish(result)
    } else if share.rate == 0 {
      startUnit(client, at: now)
    } else {
      idle.append(client)
      startDue()
    }
  }

  func connectionClosed() { connections.fail(LoadError.connectionLost) }

  func turnEnded() { connections.flush() }

  // MARK: Fixed rate

  /// The interval at which calls are started, with a fixed rate.
  private static var paceNanoseconds: Int64 { 500_000 }

  private func pace() {
    guard !connections.isOver else { return }
    startDue()
    connections.flush()
    connections.eventLoop.scheduleTask(in: .nanoseconds(Self.paceNanoseconds)) { self.pace() }
  }

  /// Starts the calls that are due. When no client is free in time, the latency of a call still counts
  /// from when it was due. Otherwise a slow server would slow down the load and its latencies would
  /// look better than they are (coordinated omission).
  private func startDue() {
    let now = NIODeadline.now().uptimeNanoseconds
    let due = min(Int(Double(now - begin) / 1e9 * Double(share.rate)), share.total)
    while started < due, let client = idle.popLast() {
      let time = begin + UInt64(Double(started) / Double(share.rate) * 1e9)
      startUnit(client, at: time)
    }
  }
}

/// The part of a load that one event loop makes.
struct LoadShare {
  var connections: Int
  var clients: Int
  var total: Int
  var rate: Int

  /// Divides a load among the event loops as evenly as possible.
  static func split(_ options: LoadOptions) -> [LoadShare] {
    // A loop without calls would wait for one for ever, and one with a rate of 0 would not be limited.
    let loops =
      [
        options.threads, options.connections, options.clients, options.total,
        options.rate > 0 ? options.rate : .max,
      ].min() ?? 1
    return (0..<loops).map { number in
      LoadShare(
        connections: options.connections.share(number, of: loops),
        clients: options.clients.share(number, of: loops),
        total: options.total.share(number, of: loops),
        rate: options.rate.share(number, of: loops)
      )
    }
  }
}

extension Int {
  /// The size of part `index` when this number is divided into `count` parts as evenly as possible.
  func share(_ index: Int, of count: Int) -> Int {
    self / count + (index < self % count ? 1 : 0)
  }
}
