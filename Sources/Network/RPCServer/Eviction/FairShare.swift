/// The order in which sources give up connections when a resource runs out: always the source that still holds the most.
package enum FairShare {
  /// Each source's connections keep their order. `held` is what the source holds when it is the connection's turn.
  package static func rank<Connection>(
    _ connections: [Connection],
    by share: (Connection) -> (source: ConnectionUse.Source?, weight: Int)
  ) -> [(connection: Connection, held: Int)] {
    var totals: [ConnectionUse.Source?: Int] = [:]
    var ranked: [(connection: Connection, held: Int)] = []
    for connection in connections.reversed() {
      let (source, weight) = share(connection)
      let held: Int = totals[source, default: 0] + weight
      totals[source] = held
      ranked.append((connection, held))
    }
    return ranked.reversed().sorted { $0.held > $1.held }
  }
}
