/// Decides which connection gives way to a new one when a server has as many as it may. It has no I/O.
///
/// The source with the most connections loses one: an idle one if it has any, and the oldest first. A new connection has no user
/// yet, so it counts for its host. A plan is made from a list of all connections, and serves a fixed share of them, so the work
/// per eviction grows only with the logarithm of their number.
package struct EvictionPlan<ID: Sendable>: Sendable {
  package typealias Connection = (id: ID, use: ConnectionUse)

  private var candidates: ArraySlice<(connection: Connection, held: Int)>
  private var counts: [ConnectionUse.Source: Int] = [:]
  private var hosts: [ConnectionUse.Source: Set<Substring>] = [:]
  /// Whether the connections must be listed again, because too many have been replaced.
  package private(set) var isUsedUp: Bool = false

  private static var connectionsPerCandidate: Int { 16 }

  package init(_ connections: [Connection]) {
    let ordered: [Connection] = connections.sorted {
      $0.use.isIdle == $1.use.isIdle ? $0.use.openingTime < $1.use.openingTime : $0.use.isIdle
    }
    candidates = FairShare.rank(ordered) { ($0.use.source, 1) }
      .prefix(connections.count / Self.connectionsPerCandidate + 1)
    for (_, use) in connections {
      counts[use.source, default: 0] += 1
      hosts[use.source, default: []].insert(use.host)
    }
  }

  /// The connection to close for a new one from the address `peer`; nil if the new one is refused.
  package mutating func evict(for peer: String) -> Connection? {
    guard let (connection, held) = candidates.first else { return nil }
    let host: Substring = ConnectionUse.host(of: peer)
    // Without the margin, two sources would take a connection from each other forever.
    guard held > counts[.host(host), default: 0] + 1 else { return nil }
    // Requests are interrupted only for a client that is certainly another.
    guard connection.use.isIdle || hosts[connection.use.source]?.contains(host) == false else {
      return nil
    }
    candidates.removeFirst()
    isUsedUp = candidates.isEmpty
    return connection
  }
}
