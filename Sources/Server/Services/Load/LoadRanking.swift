package import MartletProto
package import MartletRPC

/// A valid `TopRequest`, with its defaults filled in.
package struct LoadQuery: Sendable {
  let by: Martletpb.TopRequest.Dimension
  /// Nil for the combined load.
  let order: Martletpb.TopRequest.Order?
  let limit: Int
  let depth: Int

  static let rowsDefault = 20
  /// Also the number of rows that a member sends to a peer.
  static let rowsMax = 1000

  package init(_ request: Martletpb.TopRequest) throws(RPCStatus) {
    let depths: (standard: Int, max: Int) =
      switch request.by {
      case .client: (1, LoadGrouping.address.depthMax)
      case .prefix: (2, LoadGrouping.key.depthMax)
      case .user, .method: (1, 1)
      default: throw RPCStatus(.invalidArgument, "unknown dimension \(request.by)")
      }
    guard (0...Martletpb.TopRequest.Order.events.rawValue).contains(request.order.rawValue) else {
      throw RPCStatus(.invalidArgument, "unknown order \(request.order)")
    }
    guard (0...Int64(depths.max)).contains(request.depth) else {
      throw RPCStatus(.invalidArgument, "the depth must be between 0 and \(depths.max)")
    }
    by = request.by
    order = request.combined ? nil : request.order
    limit = try Self.limit(request.limit)
    depth = request.depth == 0 ? depths.standard : Int(request.depth)
  }

  static func limit(_ requested: Int64) throws(RPCStatus) -> Int {
    guard requested >= 0 else {
      throw RPCStatus(.invalidArgument, "the limit must not be negative")
    }
    return requested == 0 ? rowsDefault : Int(min(requested, Int64(rowsMax)))
  }
}

/// Sums the rates of several event loops or members, and ranks the sources.
package struct LoadRanking {
  private var rows: [[UInt8]: Martletpb.LoadRow] = [:]
  /// Its `requestsError` is the most that any source lacks, listed or not.
  private var total = Martletpb.LoadRow()
  private var windowMilliseconds: Int64 = 0

  package init() {}

  package mutating func add(_ share: Martletpb.TopResponse) {
    for row in share.rows { rows[row.name, default: .init(name: row.name)].add(row) }
    total.add(share.total ?? .init())
    windowMilliseconds = max(windowMilliseconds, share.windowMilliseconds)
  }

  /// The first `limit` rows. The total's `requestsError` also covers the rows that are cut off. Without `order`, the combined
  /// load decides.
  package func response(order: Martletpb.TopRequest.Order?, limit: Int) -> Martletpb.TopResponse {
    var ranked = rows.values.sorted { left, right in
      let one = (left[order], left.requests)
      let other = (right[order], right.requests)
      return one != other ? one > other : left.name.lexicographicallyPrecedes(right.name)
    }
    for index in ranked.indices { ranked[index].requestsError = total.requestsError }
    var total = total
    total.requestsError &+= ranked.dropFirst(limit).map(\.requests).max() ?? 0
    return Martletpb.TopResponse(
      rows: Array(ranked.prefix(limit)),
      total: total,
      windowMilliseconds: windowMilliseconds
    )
  }
}

extension Martletpb.LoadRow {
  /// The rates of `counts` in a period of this length.
  init(name: [UInt8], _ counts: LoadCounts, nanoseconds: UInt64) {
    func rate(_ count: Int, scale: Int128 = 1_000_000_000_000) -> Int64 {
      Int64(clamping: Int128(count) * scale / Int128(max(nanoseconds, 1)))
    }
    self.init(
      name: name,
      requests: rate(counts.requests),
      writes: rate(counts.writes),
      errors: rate(counts.errors),
      bytesIn: rate(counts.bytesIn),
      bytesOut: rate(counts.bytesOut),
      time: rate(counts.nanoseconds, scale: 1_000_000),
      watchers: Int64(counts.watchers),
      events: rate(counts.events)
    )
  }

  fileprivate mutating func add(_ other: Self) {
    requests &+= other.requests
    writes &+= other.writes
    errors &+= other.errors
    bytesIn &+= other.bytesIn
    bytesOut &+= other.bytesOut
    time &+= other.time
    watchers &+= other.watchers
    events &+= other.events
    leases &+= other.leases
    requestsError &+= other.requestsError
  }

  fileprivate subscript(order: Martletpb.TopRequest.Order?) -> Int64 {
    guard let order else { return combined }
    return switch order {
    case .bytesIn: bytesIn
    case .bytesOut: bytesOut
    case .time: time
    case .watchers: watchers
    case .events: events
    default: requests
    }
  }
}
