import MartletBase
package import MartletClient
package import MartletJSON
package import MartletKeyTools
package import MartletProto
import MartletRPC

/// The heaviest sources of load in a cluster, for `martletctl top` and the console.
package struct TopReport: Sendable {
  package enum Dimension: String, CaseIterable, Sendable, Decodable {
    case client, connection, user, prefix, method
  }

  package enum Order: String, CaseIterable, Sendable, Decodable {
    /// All of the following together, and the leases of a user.
    case load
    case requests
    case bytesIn = "bytes-in"
    case bytesOut = "bytes-out"
    case time, watchers, events

    fileprivate var message: Martletpb.TopRequest.Order {
      switch self {
      case .load, .requests: .requests
      case .bytesIn: .bytesIn
      case .bytesOut: .bytesOut
      case .time: .time
      case .watchers: .watchers
      case .events: .events
      }
    }

    package func value(of row: Martletpb.LoadRow) -> Int64 {
      switch self {
      case .load: row.combined
      case .requests: row.requests
      case .bytesIn: row.bytesIn
      case .bytesOut: row.bytesOut
      case .time: row.time
      case .watchers: row.watchers
      case .events: row.events
      }
    }
  }

  package let dimension: Dimension
  package let order: Order
  package let response: Martletpb.TopResponse
  /// The heaviest connections of all clients; empty for other dimensions.
  private let connections: [Martletpb.LoadRow]

  package static let prefixDepths: ClosedRange<Int64> = 1...4
  private static let connectionsRead: Int64 = 200
  private static let connectionsPerClientMax = 3

  /// `depth` applies to prefixes only.
  package init(
    by dimension: Dimension,
    order: Order,
    limit: Int64,
    depth: Int64,
    _ connection: Connection
  ) async throws(ClientError) {
    @Sendable func top(
      _ by: Martletpb.TopRequest.Dimension,
      limit: Int64,
      depth: Int64 = 0
    ) async throws(ClientError) -> Martletpb.TopResponse {
      let request = Martletpb.TopRequest(
        by: by,
        order: order.message,
        limit: limit,
        depth: depth,
        combined: order == .load
      )
      return try await connection.call("Load/Top", request, isRead: true)
    }
    self.dimension = dimension
    self.order = order
    let (details, response) = try await concurrently {
      dimension == .client ? try? await top(.client, limit: Self.connectionsRead, depth: 2) : nil
    } and: { () async throws(ClientError) -> Martletpb.TopResponse in
      switch dimension {
      case .client: try await top(.client, limit: limit)
      case .connection: try await top(.client, limit: limit, depth: 2)
      case .user: try await top(.user, limit: limit)
      case .prefix: try await top(.prefix, limit: limit, depth: depth)
      case .method: try await top(.method, limit: limit)
      }
    }
    self.response = response
    connections = details?.rows ?? []
  }

  package var total: Martletpb.LoadRow { response.total ?? .init() }

  /// The connections that cause at least 10 % of a client's load and 5 % of the total. They tell the processes on one
  /// host apart.
  package func heavyConnections(of client: Martletpb.LoadRow) -> [Martletpb.LoadRow] {
    let prefix = client.name + [UInt8(ascii: ":")]
    let least = max(1, order.value(of: client) / 10, order.value(of: total) / 20)
    let heavy = connections.filter { $0.name.starts(with: prefix) && order.value(of: $0) >= least }
    return Array(heavy.prefix(Self.connectionsPerClientMax))
  }

  /// The row's part of the total in the column that the rows are sorted by, from 0 to 1.
  package func share(of row: Martletpb.LoadRow) -> Double {
    let all = order.value(of: total)
    return all > 0 ? min(1, max(0, Double(order.value(of: row)) / Double(all))) : 0
  }

  /// A description for a name that would be unclear by itself.
  package func label(of row: Martletpb.LoadRow) -> String? {
    switch (dimension, row.name) {
    case (.prefix, []): "(no key)"
    case (.prefix, [0]): "(all keys)"
    case (.user, []): "(anonymous)"
    case (_, []): "(local)"
    default: nil
    }
  }

  package var json: JSONValue {
    let rows = response.rows.map { row in
      var fields = namedFields(row)
      if dimension == .client {
        let heavy = heavyConnections(of: row).map { JSONValue.object(namedFields($0)) }
        fields.append(("connections", .array(heavy)))
      }
      return JSONValue.object(fields)
    }
    return .object([
      ("by", .string(dimension.rawValue)), ("sort", .string(order.rawValue)),
      ("window_seconds", .decimal(response.windowMilliseconds, per: 1000)),
      ("rows", .array(rows)), ("total", .object(Self.fields(total))),
      ("missing", .array(response.missing.map(\.json))),
    ])
  }

  private func namedFields(_ row: Martletpb.LoadRow) -> [JSONValue.Field] {
    var fields: [JSONValue.Field] = [("name", .bytes(row.name))]
    if let label = label(of: row) { fields.append(("label", .string(label))) }
    fields += Self.fields(row)
    fields.append(("requests_error", .decimal(row.requestsError, per: 1000)))
    fields.append(("share", .decimal(Int64(share(of: row) * 1000), per: 1000)))
    return fields
  }

  private static func fields(_ row: Martletpb.LoadRow) -> [JSONValue.Field] {
    let rates = [
      ("requests", row.requests), ("writes", row.writes), ("errors", row.errors),
      ("bytes_in", row.bytesIn), ("bytes_out", row.bytesOut), ("events", row.events),
    ]
    return rates.map { ($0, .decimal($1, per: 1000)) } + [
      ("time", .decimal(row.time, per: 1_000_000)), ("watchers", .integer(row.watchers)),
      ("leases", .integer(row.leases)),
    ]
  }
}

extension Martletpb.SlowResponse {
  package var json: JSONValue {
    .object([
      ("threshold_seconds", .seconds(thresholdNanoseconds)),
      ("requests", .array(calls.map(\.json))), ("missing", .array(missing.map(\.json))),
    ])
  }
}

extension Martletpb.SlowCall {
  fileprivate var json: JSONValue {
    .object([
      ("time", .string(Timestamp(milliseconds: time).description)), ("member", .string(member)),
      ("client", .string(address)), ("user", .bytes(user)), ("api", .string(api)),
      ("method", .string(method)), ("key", .bytes(key)), ("range_end", .bytes(rangeEnd)),
      ("result", .string(result)), ("bytes_in", .integer(bytesIn)),
      ("bytes_out", .integer(bytesOut)), ("seconds", .seconds(nanoseconds)),
      ("phases", .object(phases.map { ($0.name, .seconds($0.nanoseconds)) })),
    ])
  }
}

extension Martletpb.MissingMember {
  /// A sentence that is safe to print on a terminal.
  package var warning: String {
    let member = name.isEmpty ? String(id, radix: 16) : Wording.printable(name)
    return
      "member \(member) is not included: \(Wording.printable(Wording.clause(reason)))"
  }

  fileprivate var json: JSONValue {
    .object([
      ("id", .string(String(id, radix: 16))), ("name", .string(name)),
      ("reason", .string(Wording.clause(reason))),
    ])
  }
}

extension ClientError {
  /// An explanation if a call of the Load service has failed because the server lacks it, or because of the user's roles.
  package var loadReportAdvice: String? {
    if code == .permissionDenied { return "load reports require the root role" }
    guard grpcStatus == Int(RPCCode.unimplemented.rawValue) else { return nil }
    return "the endpoint does not report load: it is etcd, or etcd's proxy"
  }
}

extension JSONValue {
  fileprivate static func decimal(_ number: Int64, per unit: Double) -> JSONValue {
    .number("\(Double(number) / unit)")
  }

  fileprivate static func seconds(_ nanoseconds: Int64) -> JSONValue {
    decimal(nanoseconds / 1000, per: 1_000_000)
  }
}
