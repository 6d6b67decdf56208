import MartletProto
import MartletRPC

/// A Martlet cluster's limits for prefixes and users. The calls require the root role.
///
/// All calls are idempotent; a repeated `remove` returns false. Besides the common errors of ``ClientError``, `set` throws
/// `invalidArgument` for a number below 1, and `other` if the server rejects the limit or has too many.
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
    /// The rejected requests, summed over the members since each started.
    public var rejections: Int64
  }

  /// The limits of a user on each member, which are nil if unlimited, and their use on the busiest member.
  public struct User: Sendable {
    public var name: String
    /// Requests per second.
    public var rate: Double
    public var rateMax: Double?
    public var watches: Int64
    public var watchesMax: Int64?
    /// The rejected requests, summed over the members since each started.
    public var rejections: Int64
  }

  /// All limits of a cluster.
  public struct List: Sendable {
    public var header: ResponseHeader
    public var prefixes: [Prefix] = []
    public var users: [User] = []
    public var missingMembers: [Cluster.MissingMember]
  }

  /// All limits with their use.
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
        list.users.append(
          User(
            name: limit.name.text,
            rate: Double(use.rate),
            rateMax: limit.rate > 0 ? Double(limit.rate) : nil,
            watches: use.watches,
            watchesMax: WireValues.optional(limit.watches),
            rejections: use.rejections
          )
        )
      } else if limit.subject == .prefix, limit.name.starts(with: scope.prefix) {
        list.prefixes.append(
          Prefix(
            prefix: scope.stripped(limit.name),
            bytes: use.bytes,
            bytesMax: WireValues.optional(limit.bytes),
            keys: use.keys,
            keysMax: WireValues.optional(limit.keys),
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
    _ = try await set(
      .init(subject: .prefix, name: scope.key(prefix), bytes: bytes.wire(), keys: keys.wire())
    )
  }

  /// Limits a user's requests per second and open watches on each member.
  public func set(
    user: String,
    rate: Change = .unchanged,
    watches: Change = .unchanged
  ) async throws(ClientError) {
    _ = try await set(
      .init(subject: .user, name: user.bytes, rate: rate.wire(), watches: watches.wire())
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

  private func set(_ limit: Martletpb.Limit) async throws(ClientError) -> Bool {
    let request = Martletpb.SetLimitRequest(limit: limit)
    let response = try await scope.call("Limits/SetLimit", .write) {
      attempt async throws(RPCError) in
      try await LimitsClient(attempt.client).setLimit(request, options: attempt.options)
    }
    return response.existed
  }
}

extension Client {
  /// The limits of a Martlet cluster.
  public var limits: ClusterLimits { ClusterLimits(scope: scope) }
}
