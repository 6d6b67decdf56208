import MartletProto
import MartletRPC

#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

/// A Martlet cluster's sources of load and its slow requests. The calls require the root role, and no quorum. They are safe
/// to repeat, and throw the common errors of ``ClientError``.
public struct ClusterLoad: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> ClusterLoad {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// The property by which requests are grouped.
  public enum Grouping: Sendable {
    case host, connection, user, method
    /// The first 1 to 4 components of the request's first key.
    case prefix(depth: Int = 2)
  }

  /// The measure by which sources are sorted, highest first.
  public enum Order: Int32, Sendable {
    // The raw values are those on the wire.
    case requests = 0
    case bytesIn = 1
    case bytesOut = 2
    case time = 3
    case watches = 4
    case events = 5
  }

  /// The load from one source. All values except `watches` are per second.
  public struct Source: Sendable {
    /// The address, user, method or prefix.
    public var name: String
    public var requests: Double
    /// The maximum amount by which `requests` may be too low.
    public var requestsUncertainty: Double
    /// The requests that can change keys or leases.
    public var writes: Double
    /// The failed or rejected requests.
    public var errors: Double
    public var bytesIn: Double
    public var bytesOut: Double
    /// The sum of the requests' durations.
    public var time: Duration
    /// The number of open watches.
    public var watches: Int64
    public var events: Double

    init(_ wire: Martletpb.LoadRow) {
      func rate(_ thousandths: Int64) -> Double { Double(thousandths) / 1000 }
      name = wire.name.text
      requests = rate(wire.requests)
      requestsUncertainty = rate(wire.requestsError)
      writes = rate(wire.writes)
      errors = rate(wire.errors)
      bytesIn = rate(wire.bytesIn)
      bytesOut = rate(wire.bytesOut)
      time = .microseconds(wire.time)
      watches = wire.watchers
      events = rate(wire.events)
    }
  }

  /// The heaviest sources of load.
  public struct Top: Sendable {
    public var sources: [Source]
    /// The exact sum of all sources, listed or not.
    public var total: Source
    /// The period over which the rates were measured.
    public var window: Duration
    public var missingMembers: [Cluster.MissingMember]
  }

  /// One slow request.
  public struct SlowRequest: Sendable {
    public var endTime: Date
    public var duration: Duration
    /// The time in `receive`, `authenticate`, `process`, `consensus`, `read index` and `send`.
    public var phases: [(name: String, duration: Duration)]
    public var memberName: String
    public var user: String?
    /// The client's address and port.
    public var address: String
    /// `grpc`, `json` or `v2`.
    public var api: String
    /// For example `KV/Range`.
    public var method: String
    /// The request's first key, truncated to 256 bytes.
    public var key: [UInt8]?
    /// The end of its range, truncated likewise; nil for a single key.
    public var rangeEnd: [UInt8]?
    /// The name of the gRPC status code, such as `OK`.
    public var result: String
    public var bytesIn: Int64
    public var bytesOut: Int64

    init(_ wire: Martletpb.SlowCall) {
      endTime = WireValues.date(milliseconds: wire.time)
      duration = .nanoseconds(wire.nanoseconds)
      phases = wire.phases.map { ($0.name, Duration.nanoseconds($0.nanoseconds)) }
      user = WireValues.optional(wire.user.text)
      memberName = wire.member
      address = wire.address
      api = wire.api
      method = wire.method
      key = wire.key.isEmpty ? nil : wire.key
      rangeEnd = wire.rangeEnd.isEmpty ? nil : wire.rangeEnd
      result = wire.result
      bytesIn = wire.bytesIn
      bytesOut = wire.bytesOut
    }
  }

  /// Recent slow requests.
  public struct Slow: Sendable {
    /// The newest first.
    public var requests: [SlowRequest]
    /// The responding member's `--warning-unary-request-duration`.
    public var threshold: Duration
    public var missingMembers: [Cluster.MissingMember]
  }

  /// The heaviest sources of approximately the last two seconds. `limit` is at most 1,000.
  public func top(
    by grouping: Grouping = .host,
    order: Order = .requests,
    limit: Int = 20
  ) async throws(ClientError) -> Top {
    var request = Martletpb.TopRequest(order: .init(rawValue: order.rawValue), limit: Int64(limit))
    switch grouping {
    case .host: request.by = .client
    case .connection:
      request.by = .client
      request.depth = 2
    case .user: request.by = .user
    case .method: request.by = .method
    case .prefix(let depth):
      request.by = .prefix
      request.depth = Int64(depth)
    }
    let response = try await scope.call("Load/Top", .read) {
      attempt async throws(RPCError) in
      try await LoadClient(attempt.client).top(request, options: attempt.options)
    }
    return Top(
      sources: response.rows.map { Source($0) },
      total: Source(response.total ?? .init()),
      window: .milliseconds(response.windowMilliseconds),
      missingMembers: WireValues.missing(response.missing)
    )
  }

  /// The latest slow requests. `limit` is at most 1,000.
  public func slow(limit: Int = 20) async throws(ClientError) -> Slow {
    let request = Martletpb.SlowRequest(limit: Int64(limit))
    let response = try await scope.call("Load/Slow", .read) {
      attempt async throws(RPCError) in
      try await LoadClient(attempt.client).slow(request, options: attempt.options)
    }
    return Slow(
      requests: response.calls.map { SlowRequest($0) },
      threshold: .nanoseconds(response.thresholdNanoseconds),
      missingMembers: WireValues.missing(response.missing)
    )
  }
}

extension Client {
  /// The load on a Martlet cluster.
  public var load: ClusterLoad { ClusterLoad(scope: scope) }
}
