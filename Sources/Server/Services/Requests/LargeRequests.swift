package import MartletBase
package import MartletRPC
package import MartletReplica

/// Large requests of one event loop that are to go into the log. Only a few are proposed at a time, so that
/// small writes do not wait behind hundreds of megabytes; the others wait here. Connections take turns, so
/// that a client that sends many delays only its own.
package struct LargeRequests {
  package struct Request {
    package var call: CallID
    package var operation: ReplicatedOperation
    package var bytes: SharedBytes
    package var proposer: Proposer?
    /// When the request came, in nanoseconds of the monotonic clock.
    package var arrival: UInt64

    package init(
      _ operation: ReplicatedOperation,
      _ bytes: SharedBytes,
      _ call: CallID,
      _ proposer: Proposer?,
      arrival: UInt64
    ) {
      self.call = call
      self.operation = operation
      self.bytes = bytes
      self.proposer = proposer
      self.arrival = arrival
    }
  }

  /// Requests of at least this many bytes are large.
  package static let bytesMin = 64 << 10

  /// The requests of one connection that wait, in the order of their arrival.
  private struct ConnectionQueue {
    var requests: [Request] = []
    var byteCount = 0
  }

  private let underWayBytesMax: Int
  private let waitingBytesMax: Int
  /// The requests that were handed to the replica and have no answer yet.
  private var underWay: [CallID: (byteCount: Int, begin: UInt64)] = [:]
  private var underWayBytes = 0
  private var queues: [ObjectIdentifier: ConnectionQueue] = [:]
  /// The connections with requests that wait, the next one first.
  private var order: [ObjectIdentifier] = []
  private var waitingBytes = 0
  /// When the last answer came, in nanoseconds of the monotonic clock.
  package private(set) var lastAnswer: UInt64 = 0

  package init(underWayBytesMax: Int, waitingBytesMax: Int) {
    self.underWayBytesMax = underWayBytesMax
    self.waitingBytesMax = waitingBytesMax
  }

  package var isWaiting: Bool { !order.isEmpty }

  /// Whether no request is in flight and none waits.
  package var isEmpty: Bool { underWay.isEmpty && order.isEmpty }

  /// Whether another one can be handed over. One always can when none is in flight.
  package var hasRoom: Bool { underWayBytes < underWayBytesMax }

  /// Notes that a request is handed over. `now` is in nanoseconds of the monotonic clock.
  package mutating func begin(_ call: CallID, byteCount: Int, now: UInt64) {
    underWay[call] = (byteCount, now)
    underWayBytes += byteCount
  }

  /// Notes that the call was answered.
  package mutating func noteAnswered(_ call: CallID, now: UInt64) {
    if end(call) { lastAnswer = now }
  }

  /// Removes a request from those in flight, because it was answered or its call has ended. Returns
  /// whether it was in flight.
  @discardableResult
  package mutating func end(_ call: CallID) -> Bool {
    guard let request = underWay.removeValue(forKey: call) else { return false }
    underWayBytes -= request.byteCount
    return true
  }

  /// Removes the requests that were handed over before `cutoff` from those in flight. One that was
  /// lost after its client had left never gets a response, and must not occupy capacity
  /// indefinitely.
  package mutating func giveUp(before cutoff: UInt64) {
    for (call, request) in underWay where request.begin < cutoff { end(call) }
  }

  /// Whether another request of `byteCount` bytes can wait without any being refused.
  package func hasPlace(for byteCount: Int) -> Bool { waitingBytes + byteCount <= waitingBytesMax }

  /// Lets a request wait. If too many bytes wait then, removes the newest requests of the connection with the
  /// most waiting bytes, and returns them for the caller to refuse. So a client with heavy requests does not
  /// cause those of others to be refused.
  package mutating func wait(_ request: Request, of connection: ObjectIdentifier) -> [Request] {
    if queues[connection] == nil { order.append(connection) }
    queues[connection, default: ConnectionQueue()].requests.append(request)
    queues[connection]?.byteCount += request.bytes.count
    waitingBytes += request.bytes.count
    var refused: [Request] = []
    while waitingBytes > waitingBytesMax, let newest = removeNewestOfHeaviest() {
      refused.append(newest)
    }
    return refused
  }

  private mutating func removeNewestOfHeaviest() -> Request? {
    let heaviest = queues.max { $0.value.byteCount < $1.value.byteCount }
    guard let connection = heaviest?.key else { return nil }
    let request = queues[connection]?.requests.popLast()
    noteRemoved(request?.bytes.count ?? 0, of: connection)
    if queues[connection] == nil { order.removeAll { $0 == connection } }
    return request
  }

  /// Removes and returns the request whose turn it is.
  package mutating func next() -> Request? {
    guard !order.isEmpty else { return nil }
    let connection = order.removeFirst()
    guard let request = queues[connection]?.requests.removeFirst() else { return nil }
    noteRemoved(request.bytes.count, of: connection)
    if queues[connection] != nil { order.append(connection) }
    return request
  }

  /// Removes and returns the requests for which `isOver` is true.
  package mutating func remove(where isOver: (Request) -> Bool) -> [Request] {
    var removed: [Request] = []
    for connection in order {
      let over = queues[connection]?.requests.filter(isOver) ?? []
      queues[connection]?.requests.removeAll(where: isOver)
      noteRemoved(over.reduce(0) { $0 + $1.bytes.count }, of: connection)
      removed += over
    }
    order.removeAll { queues[$0] == nil }
    return removed
  }

  /// Notes that requests of `byteCount` bytes were removed from a connection's line. Removes the line when it
  /// is empty.
  private mutating func noteRemoved(_ byteCount: Int, of connection: ObjectIdentifier) {
    waitingBytes -= byteCount
    queues[connection]?.byteCount -= byteCount
    if queues[connection]?.requests.isEmpty == true { queues[connection] = nil }
  }
}
