import MartletProto
import MartletRPC

/// A Martlet cluster's limits for prefixes, users and roles. Changes require the root role.
///
/// All calls are idempotent; a repeated `remove` returns false. Besides the common errors of ``ClientError``, `set` throws
/// `invalidArgument` for a number below 1, and `other` if the server rejects the limit, has too many, or is too old for it.
public struct ClusterLimits: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> ClusterLimits {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// The new value of a limit. An integer literal means `atMost`.
  public enum Change: Sendable, ExpressibleByIntegerLiteral {
    case unchanged, unlimited
    /// The number must be positive.
    case atMost(Int64)

    public init(integerLiteral value: Int64) { self = .atMost(value) }

    func wire() throws(ClientError) -> Int64 {
      switch self {
      case .unchanged: return -1
      case .unlimited: return 0
      case .atMost(let value):
        guard value > 0 else {
          throw .invalid("a limit must be positive or .unlimited, not \(value)")
        }
        return value
      }
    }
  }

  /// The limits of a prefix, which are nil if unlimited, and their use.
  public struct Prefix: Sendable {
    public var prefix: [UInt8]
    /// The total size of the current keys and values.
    public var bytes: Int64
    public var bytesMax: Int64?
    public var keys: Int64
    public var keysMax: Int64?
    /// The approximate disk space of the history; 0 without `bytesMax`.
    public var historyBytes: Int64
    /// The rejected requests, summed over the members since each started.
    public var rejections: Int64
  }

  /// The limits of a user, or of all users of a role together, which are nil if unlimited, and their use. Leases count in the
  /// whole cluster. The other limits apply on each member, and their use is that of the busiest member.
  public struct User: Sendable {
    public var name: String
    /// Requests per second.
    public var rate: Double
    public var rateMax: Double?
    public var watches: Int64
    public var watchesMax: Int64?
    /// Bytes of responses and watch events per second; 0 without `readRateMax`.
    public var readRate: Int64
    public var readRateMax: Int64?
    /// Bytes of write requests per second.
    public var writeRate: Int64
    public var writeRateMax: Int64?
    public var leases: Int64
    public var leasesMax: Int64?
    /// The rejected requests, summed over the members since each started.
    public var rejections: Int64
  }

  /// All limits of a cluster.
  public struct List: Sendable {
    public var header: ResponseHeader
    public var prefixes: [Prefix] = []
    public var users: [User] = []
    public var roles: [User] = []
    public var missingMembers: [Cluster.MissingMember]
  }

  /// The limits with their use. A user without the root role gets only those that apply to that user.
  public func list() async throws(ClientError) -> List {
    let response = try await scope.call("Limits/ListLimits", .read) {
      attempt async throws(RPCError) in
      try await LimitsClient(attempt.client).listLimits(.init(), options: attempt.options)
    }
    var list = List(
      header: ResponseHeader(response.header),
      missingMembers: WireValues.missing(response.missing)
    )
    for use in response.limits {
      guard let limit = use.limit else { continue }
      if limit.subject == .user {
        list.users.append(User(limit, use))
      } else if limit.subject == .role {
        list.roles.append(User(limit, use))
      } else if limit.subject == .prefix, limit.name.starts(with: scope.prefix) {
        list.prefixes.append(
          Prefix(
            prefix: scope.stripped(limit.name),
            bytes: use.bytes,
            bytesMax: WireValues.optional(limit.bytes),
            keys: use.keys,
            keysMax: WireValues.optional(limit.keys),
            historyBytes: use.historyBytes,
            rejections: use.rejections
          )
        )
      }
    }
    return list
  }

  /// Limits the total size and the number of the keys with a prefix. The empty prefix matches every key.
  public func set(
    prefix: some BytesConvertible,
    bytes: Change = .unchanged,
    keys: Change = .unchanged
  ) async throws(ClientError) {
    try await set(.init(subject: .prefix, name: scope.key(prefix)), [.bytes: bytes, .keys: keys])
  }

  /// Limits a user's requests per second and open watches on each member.
  public func set(
    user: String,
    rate: Change = .unchanged,
    watches: Change = .unchanged
  ) async throws(ClientError) {
    try await set(user: user, rate: rate, watches: watches, leases: .unchanged)
  }

  /// Limits a user's requests per second, open watches, and bytes read and written per second on each member, and the user's
  /// leases in the cluster.
  public func set(
    user: String,
    rate: Change = .unchanged,
    watches: Change = .unchanged,
    readRate: Change = .unchanged,
    writeRate: Change = .unchanged,
    leases: Change = .unchanged
  ) async throws(ClientError) {
    try await set(
      .init(subject: .user, name: user.bytes),
      [.rate: rate, .watches: watches, .readRate: readRate, .writeRate: writeRate, .leases: leases]
    )
  }

  /// Limits all current and future users of a role together, as if they were one user.
  public func set(
    role: String,
    rate: Change = .unchanged,
    watches: Change = .unchanged,
    readRate: Change = .unchanged,
    writeRate: Change = .unchanged,
    leases: Change = .unchanged
  ) async throws(ClientError) {
    try await set(
      .init(subject: .role, name: role.bytes),
      [.rate: rate, .watches: watches, .readRate: readRate, .writeRate: writeRate, .leases: leases]
    )
  }

  /// Removes the limits of a prefix. Returns whether it had any.
  @discardableResult
  public func remove(prefix: some BytesConvertible) async throws(ClientError) -> Bool {
    try await set(.init(subject: .prefix, name: scope.key(prefix)))
  }

  /// Removes the limits of a user. Returns whether there were any.
  @discardableResult
  public func remove(user: String) async throws(ClientError) -> Bool {
    try await set(.init(subject: .user, name: user.bytes))
  }

  /// Removes the limits of a role. Returns whether there were any.
  @discardableResult
  public func remove(role: String) async throws(ClientError) -> Bool {
    try await set(.init(subject: .role, name: role.bytes))
  }

  private func set(
    _ subject: Martletpb.Limit,
    _ changes: KeyValuePairs<LimitResource, Change>
  ) async throws(ClientError) {
    var limit: Martletpb.Limit = subject
    for (resource, change) in changes { limit[resource] = try change.wire() }
    _ = try await set(limit)
  }

  private func set(_ limit: Martletpb.Limit) async throws(ClientError) -> Bool {
    let request = Martletpb.SetLimitRequest(limit: limit)
    let response = try await scope.call("Limits/SetLimit", .write) {
      attempt async throws(RPCError) in
      try await LimitsClient(attempt.client).setLimit(request, options: attempt.options)
    }
    if let problem = response.omission(of: limit) {
      throw ClientError(.other, problem, outcome: .unknown)
    }
    return response.existed
  }
}

extension ClusterLimits.User {
  fileprivate init(_ limit: Martletpb.Limit, _ use: Martletpb.LimitUse) {
    self.init(
      name: limit.name.text,
      rate: Double(use.rate),
      rateMax: limit.rate > 0 ? Double(limit.rate) : nil,
      watches: use.watches,
      watchesMax: WireValues.optional(limit.watches),
      readRate: use.readRate,
      readRateMax: WireValues.optional(limit.readRate),
      writeRate: use.writeRate,
      writeRateMax: WireValues.optional(limit.writeRate),
      leases: use.leases,
      leasesMax: WireValues.optional(limit.leases),
      rejections: use.rejections
    )
  }
}

extension Client {
  /// The limits of a Martlet cluster.
  public var limits: ClusterLimits { ClusterLimits(scope: scope) }
}
