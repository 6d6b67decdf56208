/// Selects the endpoint for each connection, and remembers which ones have failed.
struct EndpointPool: Sendable {
  let endpoints: [GatewayEndpoint]
  private var failed: Set<Int> = []
  /// Counts the picks among endpoints of weight 0, which are used in turn.
  private var turns = 0
  /// When other endpoints have weights, one pick in this many goes to an endpoint of weight 0. RFC 2782
  /// asks for "a very small chance".
  private static let unweightedChance = 100

  init(_ endpoints: [GatewayEndpoint]) {
    self.endpoints = endpoints
  }

  /// The indices of the endpoints that have failed and have not worked since.
  var failedIndexes: [Int] { failed.sorted() }

  /// The index of the endpoint to try next, which is not in `tried`. A failed endpoint is only returned
  /// when no other is left, because trying it is better than giving up. Returns nil when all have been
  /// tried.
  mutating func pick(
    except tried: Set<Int>,
    using random: inout some RandomNumberGenerator
  ) -> Int? {
    let left = endpoints.indices.filter { !tried.contains($0) }
    let working = left.filter { !failed.contains($0) }
    let candidates = working.isEmpty ? left : working
    guard let best = candidates.map({ endpoints[$0].priority }).min() else { return nil }
    let peers = candidates.filter { endpoints[$0].priority == best }
    let weighted = peers.filter { endpoints[$0].weight > 0 }
    let unweighted = peers.filter { endpoints[$0].weight == 0 }
    if !unweighted.isEmpty,
      weighted.isEmpty || Int.random(in: 0..<Self.unweightedChance, using: &random) == 0
    {
      turns &+= 1
      return unweighted[turns % unweighted.count]
    }
    let sum = weighted.reduce(0) { $0 + Int(endpoints[$1].weight) }
    var rest = Int.random(in: 0..<sum, using: &random)
    for index in weighted {
      rest -= Int(endpoints[index].weight)
      if rest < 0 { return index }
    }
    return weighted.last
  }

  /// Returns whether the endpoint was considered to work before.
  mutating func markFailed(_ index: Int) -> Bool { failed.insert(index).inserted }

  /// Returns whether the endpoint was considered to have failed before.
  mutating func markWorking(_ index: Int) -> Bool { failed.remove(index) != nil }
}
