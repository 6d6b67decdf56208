import MartletSockets
import NIOCore

/// Carries out an `EvictionPlan` for the connections of all event loops. It does nothing below the limit of connections.
actor ConnectionEvictor {
  private typealias Plan = EvictionPlan<(loop: RPCServerLoop, key: ObjectIdentifier)>

  /// How many connections may exceed the limit, while they wait for the decision or evicted ones close. They borrow the files that
  /// the limit leaves to the process.
  static let excessMax: Int = 32
  private static let planLifetime: TimeAmount = .seconds(1)
  /// How long the requests of an evicted connection may continue.
  private static let grace: TimeAmount = .seconds(5)

  private let loops: [RPCServerLoop]
  private var plan: Plan = Plan([])
  private var expiry: NIODeadline = .distantPast
  private var planning: Task<Void, Never>?

  init(loops: [RPCServerLoop]) {
    self.loops = loops
  }

  /// Returns whether a connection is being closed for a new one from `peer`, which exceeds the limit by `excess`.
  func makeRoom(for peer: String, excess: Int) async -> Bool {
    // Clients that are slow to leave must not use up the excess.
    let grace: TimeAmount = excess > Self.excessMax / 2 ? .zero : Self.grace
    while true {
      while plan.isUsedUp || expiry < .now() {
        let task: Task<Void, Never> = planning ?? Task { await self.makePlan() }
        planning = task
        await task.value
      }
      guard let (id, use) = plan.evict(for: peer) else { return false }
      let eviction = id.loop.eventLoop.submit { id.loop.evict(id.key, ifStill: use, grace: grace) }
      guard let isEvicted = try? await eviction.get() else { return false }
      if isEvicted { return true }
    }
  }

  private func makePlan() async {
    var connections: [Plan.Connection] = []
    for loop in loops {
      let uses = try? await loop.eventLoop.submit { loop.evictableConnections }.get()
      for (key, use) in uses ?? [] { connections.append(((loop, key), use)) }
    }
    plan = Plan(connections)
    expiry = .now() + Self.planLifetime
    planning = nil
  }
}

extension RPCServerLoop {
  fileprivate var evictableConnections: [(ObjectIdentifier, ConnectionUse)] {
    connections.compactMap { evicted[$0.key] == nil ? ($0.key, $0.value.use) : nil }
  }

  /// Returns false if the connection has ended or changed since it was listed.
  fileprivate func evict(
    _ key: ObjectIdentifier,
    ifStill use: ConnectionUse,
    grace: TimeAmount
  )
    -> Bool
  {
    guard let connection = connections[key], evicted[key] == nil, connection.use == use else {
      return false
    }
    cutOffs?.note(
      "\(use.host) was disconnected: the limit of \(configuration.connectionsMax) connections is reached, "
        + "and \(use.source.text) holds the most"
    )
    evicted[key] = eventLoop.assumeIsolated().scheduleTask(in: grace) { connection.closeNow() }
    connection.drain()
    return true
  }
}

extension ConnectionUse.Source {
  fileprivate var text: String {
    switch self {
    case .user(let name): "the user \(String(decoding: name, as: UTF8.self))"
    case .host: "this address"
    }
  }
}
