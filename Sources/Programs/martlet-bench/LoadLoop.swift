import Histogram
import MartletBase
import MartletHTTP2
import MartletRPC
import MartletTLS
import NIOCore

/// One event loop's share of a load, with its connections, clients and results.
///
/// Confined to its event loop.
final class LoadLoop<Load: Workload>: ClientCallDelegate, @unchecked Sendable {
  // Sendable so that it can be passed to its event loop. It is used nowhere else until the load has
  // ended.
  private let eventLoop: any EventLoop
  private var workload: Load
  private let share: LoadShare
  private let progress: ProgressCounter
  private var connections: [ClientLoopConnection] = []
  private var headers: [HeaderBlock] = []
  private var message = ByteWriter(capacity: 1024)
  private var clients: [Client]
  private var idle: [Int] = []
  private var started = 0
  private var finished = 0
  private var begin: UInt64 = 0
  private var due = 0
  private var isOver = false
  private let done: EventLoopPromise<LoadResult>
  private var result = LoadResult()

  /// A client, which has at most one call in progress.
  private struct Client {
    var connection: Int
    /// When its current unit of work was due to start, in nanoseconds of uptime.
    var start: UInt64 = 0
    /// Whether the last response finished the client's unit of work.
    var unitIsDone = false
  }

  init(_ workload: Load, share: LoadShare, on eventLoop: any EventLoop, progress: ProgressCounter) {
    self.workload = workload
    self.share = share
    self.eventLoop = eventLoop
    self.progress = progress
    done = eventLoop.makePromise()
    clients = (0..<share.clients).map { Client(connection: $0 % share.connections) }
  }

  /// Connects and runs the whole share. May be called on any thread.
  func run(_ addresses: [RPCAddress], tls: ClientTLS? = nil) -> EventLoopFuture<LoadResult> {
    let connecting = (0..<share.connections).map { number in
      let address = addresses[number % addresses.count]
      return ClientLoopConnection.connect(
        to: address,
        on: eventLoop,
        configuration: ClientTLS.configuration(tls, address),
        delegate: self
      )
    }
    EventLoopFuture.whenAllSucceed(connecting, on: eventLoop).whenComplete { outcome in
      switch outcome {
      case .success(let connections): self.begin(connections, addresses, isSecure: tls != nil)
      case .failure(let error): self.done.fail(error)
      }
    }
    return done.futureResult
  }

  private func begin(
    _ connections: [ClientLoopConnection],
    _ addresses: [RPCAddress],
    isSecure: Bool
  ) {
    self.connections = connections
    headers = workload.paths.map {
      RequestHeaders.block(
        path: $0,
        authority: addresses[0].description,
        isSecure: isSecure
      )
    }
    begin = NIODeadline.now().uptimeNanoseconds
    if share.rate == 0 {
      for client in clients.indices { startUnit(client, at: begin) }
      flush()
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
    let id = connection.startUnary(
      path: headers[method],
      message: message.bytes,
      token: client
    )
    if id == nil { end(client, isOK: false) }
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    clients[token].unitIsDone = workload.received(client: token, message)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    let isOK = end.status.code == .ok
    if isOK && !clients[token].unitIsDone {
      call(token)
      return
    }
    if !isOK { result.note(end.status) }
    self.end(token, isOK: isOK)
  }

  private func end(_ client: Int, isOK: Bool) {
    let now = NIODeadline.now().uptimeNanoseconds
    finished += 1
    if isOK {
      result.latencies.record(max((now - clients[client].start) / 1000, 1))
    } else {
      result.failures += 1
    }
    progress.add(1)
    if finished == share.total { return finish(now) }
    if share.rate == 0 {
      startUnit(client, at: now)
    } else {
      idle.append(client)
      startDue()
    }
  }

  func connectionClosed() {
    guard !isOver else { return }
    isOver = true
    done.fail(LoadError.connectionLost)
  }

  private func finish(_ now: UInt64) {
    isOver = true
    result.seconds = Double(now - begin) / 1e9
    for connection in connections { connection.closeNow() }
    done.succeed(result)
  }

  func turnEnded() {
    flush()
  }

  private func flush() {
    for connection in connections { connection.flush() }
  }

  // MARK: Fixed rate

  /// The interval at which calls are started, with a fixed rate.
  private static var paceNanoseconds: Int64 { 500_000 }

  private func pace() {
    guard !isOver else { return }
    startDue()
    flush()
    eventLoop.scheduleTask(in: .nanoseconds(Self.paceNanoseconds)) { self.pace() }
  }

  /// Starts the calls that are due. When no client is free in time, the latency of a call still counts
  /// from when it was due. Otherwise a slow server would slow down the load and its latencies would
  /// look better than they are (coordinated omission).
  private func startDue() {
    let now = NIODeadline.now().uptimeNanoseconds
    due = min(Int(Double(now - begin) / 1e9 * Double(share.rate)), share.total)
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
      func part(_ whole: Int) -> Int {
        whole / loops + (number < whole % loops ? 1 : 0)
      }
      return LoadShare(
        connections: part(options.connections),
        clients: part(options.clients),
        total: part(options.total),
        rate: part(options.rate)
      )
    }
  }
}

/// Why a load could not be completed.
enum LoadError: Error, CustomStringConvertible {
  case connectionLost

  var description: String { "a connection was lost while calls were under way" }
}
