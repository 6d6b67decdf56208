import MartletBase
import MartletMVCC
import MartletMembership
import MartletProto
import MartletRaft
import MartletWatch

/// The watches of one life of a member, as an event loop has them, and the connections of their clients.
final class SimulatedWatches: WatchOutput {
  private struct Connection {
    var watcher: WatcherClient
    var stream: WatchStream?
    /// The number of responses that are on their way.
    var underWay = 0
    var isAwaited = false
    /// The time at which the last response arrives. Later ones do not overtake it.
    var arrival: UInt64 = 0
    /// The bytes of a message that is sent in parts, and how many are missing.
    var message: [UInt8] = []
    var missingBytes: Int = 0
  }

  private unowned let simulation: Simulation
  private let node: SimulatedNode
  private let store: Store
  private let reader: StoreReader
  private var hub: WatchHub?
  private let seed: UInt64
  private var connections: [UInt64: Connection] = [:]

  /// The most responses that may be on their way on one connection.
  static let underWayMax = 3
  private static let responseBytes = 2 << 10

  init(_ simulation: Simulation, _ node: SimulatedNode, store: Store, seed: UInt64) {
    self.simulation = simulation
    self.node = node
    self.store = store
    self.seed = seed
    reader = store.makeReader()
  }

  var header: ResponseHeader {
    ResponseHeader(clusterID: simulation.founding.clusterID, memberID: node.id, raftTerm: Term(1))
  }

  private var openHub: WatchHub {
    if let hub { return hub }
    var limits = WatchLimits()
    limits.responseBytes = Self.responseBytes
    limits.recentBytesMax = 2 << 10
    // In half of the lives, nearly every revision with several events is large.
    limits.revision.eventBytes = seed.isMultiple(of: 2) ? 1 : 200
    limits.pieceBytes = 100
    let made = WatchHub(store: store, output: self, limits: limits, seed: seed)
    hub = made
    return made
  }

  func deliver(_ block: EventBlock) throws {
    hub?.deliver(block)
    work()
  }

  /// Tells the hub that events were left out, because a snapshot replaced the entries that caused them.
  func markGap() {
    hub?.markGap()
    work()
  }

  /// Runs the reads that the hub needs, and delivers their outcomes a little later.
  private func work() {
    guard let hub else { return }
    if let scan = hub.nextWork() {
      let outcome = store.run(scan, reader: reader)
      finishLater { $0.finish(outcome) }
    }
    while let transfer = hub.nextTransfer() {
      let outcome: EventPieces.Outcome = transfer.run(reader: reader)
      finishLater { $0.finish(transfer, outcome) }
    }
    simulation.check(hub.findFault(), at: node)
  }

  private func finishLater(_ finish: @escaping (WatchHub) -> Void) {
    node.member?.later(UInt64(100 + simulation.random.below(5000)) * 1000) { member in
      if let hub = member.watches.hub { finish(hub) }
      member.watches.work()
    }
  }

  // MARK: Clients

  /// Opens a stream with one watch. Returns the stream's token.
  func open(_ watcher: WatcherClient, _ request: Etcdserverpb.WatchCreateRequest) -> UInt64 {
    let token = simulation.takeToken()
    connections[token] = Connection(watcher: watcher, stream: nil)
    let stream = openHub.openStream(token)
    connections[token]?.stream = stream
    request.key.withUnsafeBytes { key in
      request.rangeEnd.withUnsafeBytes { end in
        var demand = WatchDemand(key: key, rangeEnd: end)
        demand.startRevision = request.startRevision
        demand.previousPair = request.prevKV
        demand.fragment = request.fragment
        demand.progressNotify = request.progressNotify
        openHub.create(demand, on: stream)
      }
    }
    work()
    return token
  }

  func requestProgress(_ token: UInt64) {
    guard let stream = connections[token]?.stream else { return }
    hub?.requestProgress(on: stream)
    work()
  }

  func close(_ token: UInt64) {
    guard let connection = connections.removeValue(forKey: token) else { return }
    if let stream = connection.stream { hub?.closeStream(stream) }
    simulation.check(hub?.findFault(), at: node)
  }

  var isWatched: Bool { !connections.isEmpty }

  /// Ends all streams with an error.
  func endAll() {
    for (token, connection) in connections.sorted(by: { $0.key < $1.key }) {
      close(token)
      connection.watcher.streamEnded(token)
    }
  }

  /// Ends the hub and all connections together with the member's life.
  func tearDown() {
    hub = nil
    connections.removeAll()
  }

  // MARK: WatchOutput

  func bufferBytes(of stream: UInt64) -> Int { Self.underWayMax * Self.responseBytes }

  func isWritable(_ stream: UInt64) -> Bool {
    connections[stream].map { $0.underWay < Self.underWayMax } ?? false
  }

  func notifyWhenWritable(_ stream: UInt64) {
    connections[stream]?.isAwaited = true
  }

  func send(_ stream: UInt64, _ head: UnsafeRawBufferPointer, shared body: SharedBytes) {
    body.withUnsafeBytes { send(stream, head, $0) }
  }

  func send(_ stream: UInt64, _ head: UnsafeRawBufferPointer, _ body: UnsafeRawBufferPointer) {
    post([UInt8](head) + [UInt8](body), on: stream)
  }

  func messageBytesMax(of stream: UInt64) -> Int { Int(Int32.max) }

  func beginMessage(_ stream: UInt64, length: Int) {
    connections[stream]?.missingBytes = length
  }

  func sendPart(_ stream: UInt64, _ part: SharedBytes) {
    connections[stream]?.message += part.array
    connections[stream]?.missingBytes -= part.count
    guard let connection = connections[stream], connection.missingBytes == 0 else {
      return post(on: stream) { _ in }
    }
    connections[stream]?.message = []
    post(connection.message, on: stream)
  }

  func abort(_ stream: UInt64, because fault: WatchStreamFault) {
    post(on: stream) { $0.streamEnded(stream) }
  }

  private func post(_ bytes: [UInt8], on token: UInt64) {
    post(on: token) { try $0.receive(bytes, token) }
  }

  private func post(on token: UInt64, _ arrive: @escaping (WatcherClient) throws -> Void) {
    guard let connection = connections[token] else { return }
    let delay = UInt64(100 + simulation.random.below(connection.watcher.slownessMicroseconds))
    let arrival = max(simulation.now + delay * 1000, connection.arrival)
    connections[token]?.arrival = arrival
    connections[token]?.underWay += 1
    let watcher = connection.watcher
    simulation.queue.add(at: arrival) { [weak self] in
      try arrive(watcher)
      try self?.arrived(token)
    }
  }

  private func arrived(_ token: UInt64) throws {
    guard node.member?.watches === self else { return }
    try node.member?.input { member in
      guard member.watches.connections[token] != nil else { return }
      member.watches.connections[token]?.underWay -= 1
      member.watches.becomeWritable(token)
    }
  }

  private func becomeWritable(_ token: UInt64) {
    guard let connection = connections[token], connection.isAwaited, isWritable(token),
      let stream = connection.stream
    else { return }
    connections[token]?.isAwaited = false
    hub?.becameWritable(stream)
    work()
  }
}
