import Histogram
import MartletBase
import MartletHTTP2
import MartletProto
import MartletRPC
import NIOCore

/// One event loop's share of a lease-keepalive load. It grants leases and then renews them; every
/// client has a stream of its own and one renewal in progress.
///
/// Confined to its event loop, except for the methods that return futures.
final class LeaseLoop: ClientCallDelegate, @unchecked Sendable {
  private struct Client {
    var connection: Int
    var call: CallID?
    /// The index of the next lease to renew. The client renews the leases `next`, `next + clients` and
    /// so on in turn.
    var next: Int
    var start: UInt64 = 0
  }

  private static let grantPath = "/etcdserverpb.Lease/LeaseGrant"
  private static let keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive"

  private let share: LoadShare
  private let leaseCount: Int
  private let ttlSeconds: Int64
  private let addresses: [RPCAddress]
  private let connections: LoadConnections<LoadResult>
  private let grantHeaders: HeaderBlock
  private let keepAliveHeaders: HeaderBlock
  private var clients: [Client]
  private var leases: [Int64] = []
  private var granting = 0
  private var message = ByteWriter(capacity: 64)
  private var result = LoadResult()
  private var started = 0
  private var finished = 0
  private var begin: UInt64 = 0

  init(
    share: LoadShare,
    leases: Int,
    ttlSeconds: Int64,
    addresses: [RPCAddress],
    on eventLoop: any EventLoop
  ) {
    self.share = share
    leaseCount = leases
    self.ttlSeconds = ttlSeconds
    self.addresses = addresses
    connections = LoadConnections(on: eventLoop)
    let authority = addresses[0].description
    grantHeaders = RequestHeaders.block(path: Self.grantPath, authority: authority)
    keepAliveHeaders = RequestHeaders.block(path: Self.keepAlivePath, authority: authority)
    clients = (0..<share.clients).map { Client(connection: $0 % share.connections, next: $0) }
  }

  /// Connects and grants the leases. May be called on any thread.
  func prepare() -> EventLoopFuture<Void> {
    connections.connect(share.connections, to: addresses, delegate: self) {
      for client in self.clients.indices { self.grant(client) }
    }
    return connections.ready.futureResult
  }

  private func grant(_ client: Int) {
    guard granting < leaseCount else { return }
    granting += 1
    message.removeAll()
    message.append(field: 1, varint: ttlSeconds)
    let connection = connections[clients[client].connection]
    let call = connection.startUnary(path: grantHeaders, message: message.bytes, token: client)
    if call == nil { connectionClosed() }
  }

  /// Renews leases until the whole share is done. May be called on any thread.
  func run() -> EventLoopFuture<LoadResult> {
    connections.eventLoop.execute {
      self.begin = NIODeadline.now().uptimeNanoseconds
      for client in self.clients.indices { self.open(client) }
      self.connections.flush()
    }
    return connections.done.futureResult
  }

  private func open(_ client: Int) {
    let connection = connections[clients[client].connection]
    clients[client].call = connection.start(headers: keepAliveHeaders, token: client)
    renew(client)
  }

  private func renew(_ client: Int) {
    guard started < share.total, let call = clients[client].call else { return }
    started += 1
    let lease = leases[clients[client].next % leases.count]
    clients[client].next += clients.count
    clients[client].start = NIODeadline.now().uptimeNanoseconds
    message.removeAll()
    message.append(field: 1, varint: lease)
    connections[clients[client].connection].send(call, message.bytes)
  }

  func callReceived(_ token: Int, _ message: UnsafeRawBufferPointer) {
    connections.eventLoop.assertInEventLoop()
    let (id, ttl) = Self.lease(message)
    guard begin != 0 else {
      leases.append(id)
      return
    }
    let now = NIODeadline.now().uptimeNanoseconds
    finished += 1
    if ttl > 0 {
      result.latencies.record(max((now - clients[token].start) / 1000, 1))
    } else {
      result.failures += 1
      result.note("\(RPCStatus(.notFound, "the lease has expired"))")
    }
    guard finished == share.total else { return renew(token) }
    result.seconds = Double(now - begin) / 1e9
    connections.finish(result)
  }

  func callEnded(_ token: Int, _ end: CallEnd) {
    guard begin == 0, end.status.code == .ok else {
      return connections.fail(LoadError(description: "a call ended: \(end.status)"))
    }
    if leases.count == leaseCount { return connections.ready.succeed(()) }
    grant(token)
  }

  /// The ID and the remaining TTL in the response to a grant or a renewal.
  private static func lease(_ message: UnsafeRawBufferPointer) -> (id: Int64, ttl: Int64) {
    var answer: (id: Int64, ttl: Int64) = (0, 0)
    var scanner = WireScanner(message)
    while let field = try? scanner.next() {
      switch (field.number, field.value) {
      case (2, .varint(let id)): answer.id = Int64(bitPattern: id)
      case (3, .varint(let ttl)): answer.ttl = Int64(bitPattern: ttl)
      default: continue
      }
    }
    return answer
  }

  func connectionClosed() { connections.fail(LoadError.connectionLost) }

  func turnEnded() { connections.flush() }
}
