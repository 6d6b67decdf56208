import MartletProto
import MartletRPC

/// Operations for administrators. Calls that take an endpoint use that one, which must be among
/// `Client.endpoints`; with nil they use any. All calls are idempotent, and throw the common errors of ``ClientError``.
public struct Maintenance: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> Maintenance {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// The status of a member.
  public struct Status: Hashable, Sendable {
    public var header: ResponseHeader
    /// The server's version.
    public var version: String
    /// The leader according to this member; nil when it knows none.
    public var leaderID: MemberID?
    public var raftTerm: UInt64
    public var raftIndex: UInt64
    public var raftAppliedIndex: UInt64
    /// The size of the database, and the part that is in use, in bytes.
    public var databaseBytes: Int64
    public var databaseBytesInUse: Int64
    /// The bound of `databaseBytes`; nil where the server is too old to tell.
    public var quotaBytes: Int64?
    public var isLearner: Bool
    /// The version of the stored data; nil where the server is too old to tell.
    public var dataVersion: String?
    /// The member's errors, such as alarms.
    public var errors: [String]

    init(_ wire: Etcdserverpb.StatusResponse) {
      header = ResponseHeader(wire.header)
      version = wire.version
      leaderID = wire.leader == 0 ? nil : MemberID(rawValue: wire.leader)
      raftTerm = wire.raftTerm
      raftIndex = wire.raftIndex
      raftAppliedIndex = wire.raftAppliedIndex
      databaseBytes = wire.dbSize
      databaseBytesInUse = wire.dbSizeInUse
      quotaBytes = wire.dbSizeQuota == 0 ? nil : wire.dbSizeQuota
      isLearner = wire.isLearner
      dataVersion = wire.storageVersion.isEmpty ? nil : wire.storageVersion
      errors = wire.errors
    }
  }

  /// Returns one member's version, Raft state and database size.
  public func status(of endpoint: String? = nil) async throws(ClientError) -> Status {
    let response = try await scope.call("Maintenance/Status", .read, at: endpoint) {
      attempt async throws(RPCError) in
      let request = Etcdserverpb.StatusRequest()
      return try await MaintenanceClient(attempt.client).status(request, options: attempt.options)
    }
    return Status(response)
  }

  // MARK: Alarms

  /// A state in which the cluster rejects some or all requests, until the alarm is disarmed.
  public struct Alarm: Hashable, Sendable {
    public enum Kind: Hashable, Sendable {
      /// A member's database is full: writes are rejected.
      case noSpace
      /// Members' data differ: all requests are rejected.
      case corrupt
      /// One that is not known here, by its number.
      case other(Int32)

      init(_ wire: Etcdserverpb.AlarmType) {
        self =
          switch wire {
          case .nospace: .noSpace
          case .corrupt: .corrupt
          default: .other(wire.rawValue)
          }
      }

      var wire: Etcdserverpb.AlarmType {
        switch self {
        case .noSpace: .nospace
        case .corrupt: .corrupt
        case .other(let number): Etcdserverpb.AlarmType(rawValue: number)
        }
      }
    }

    public var member: MemberID
    public var kind: Kind

    public init(member: MemberID, kind: Kind) {
      self.member = member
      self.kind = kind
    }
  }

  /// The alarms that are raised.
  public func alarms() async throws(ClientError) -> [Alarm] {
    try await alarm(.get, nil, .read)
  }

  /// Raises an alarm, as members do by themselves.
  public func raise(_ alarm: Alarm) async throws(ClientError) {
    _ = try await self.alarm(.activate, alarm, .write)
  }

  /// Disarms an alarm. Returns the alarms that were disarmed.
  @discardableResult
  public func disarm(_ alarm: Alarm) async throws(ClientError) -> [Alarm] {
    try await self.alarm(.deactivate, alarm, .write)
  }

  private func alarm(
    _ action: Etcdserverpb.AlarmRequest.AlarmAction,
    _ alarm: Alarm?,
    _ effect: RequestEffect
  ) async throws(ClientError) -> [Alarm] {
    let request = Etcdserverpb.AlarmRequest(
      action: action,
      memberID: alarm?.member.rawValue ?? 0,
      alarm: alarm?.kind.wire ?? .none
    )
    let response = try await scope.call("Maintenance/Alarm", effect) {
      attempt async throws(RPCError) in
      try await MaintenanceClient(attempt.client).alarm(request, options: attempt.options)
    }
    return response.alarms.map {
      Alarm(member: MemberID(rawValue: $0.memberID), kind: Alarm.Kind($0.alarm))
    }
  }

  // MARK: The database

  /// Returns the database's free space to the file system. An etcd member serves no requests
  /// meanwhile; a Martlet member continues to serve.
  public func defragment(_ endpoint: String? = nil) async throws(ClientError) {
    _ = try await scope.call("Maintenance/Defragment", .write, at: endpoint) {
      attempt async throws(RPCError) in
      let request = Etcdserverpb.DefragmentRequest()
      return try await MaintenanceClient(attempt.client).defragment(
        request,
        options: attempt.options
      )
    }
  }

  /// A checksum of a member's keys with their history.
  public struct KeyHash: Hashable, Sendable {
    public var header: ResponseHeader
    public var hash: UInt32
    /// The hash covers the revisions after the compacted one, up to `lastRevision`, which is nil
    /// where the server is too old to tell.
    public var compactRevision: Int64
    public var lastRevision: Int64?
  }

  /// The checksum of the keys up to `revision`; nil for the newest. Equal on all members. Throws `compacted` or
  /// `futureRevision`.
  public func hash(
    to revision: Int64? = nil,
    of endpoint: String? = nil
  ) async throws(ClientError) -> KeyHash {
    let request = Etcdserverpb.HashKVRequest(revision: revision ?? 0)
    let response = try await scope.call("Maintenance/HashKV", .read, at: endpoint) {
      attempt async throws(RPCError) in
      try await MaintenanceClient(attempt.client).hashKV(request, options: attempt.options)
    }
    return KeyHash(
      header: ResponseHeader(response.header),
      hash: response.hash,
      compactRevision: response.compactRevision,
      lastRevision: response.hashRevision == 0 ? nil : response.hashRevision
    )
  }

  /// The database, byte by byte, as `etcdutl snapshot restore` and `martletutl` take it.
  public func snapshot(of endpoint: String? = nil) -> Snapshot {
    Snapshot(scope: scope, endpoint: endpoint)
  }

  // MARK: The cluster

  /// Makes another member the leader. Asks the leader, whichever it is, when no endpoint is given. Throws
  /// `badLeaderTransferee` unless `target` is a voter, and `notLeader` if no endpoint that it asks is the leader.
  public func moveLeader(
    to target: MemberID,
    asking endpoint: String? = nil
  ) async throws(ClientError) {
    let request = Etcdserverpb.MoveLeaderRequest(targetID: target.rawValue)
    let candidates: [String?] = endpoint.map { [$0] } ?? scope.caller.endpoints.names
    var failure = ClientError.closed
    for candidate in candidates {
      do throws(ClientError) {
        _ = try await scope.call("Maintenance/MoveLeader", .write, at: candidate) {
          attempt async throws(RPCError) in
          try await MaintenanceClient(attempt.client).moveLeader(request, options: attempt.options)
        }
        return
      } catch {
        failure = error
        guard error.code == .notLeader else { throw error }
      }
    }
    throw failure
  }

  /// The steps of a downgrade to an older release of the server.
  public enum DowngradeStep: Hashable, Sendable {
    /// Only checks whether the downgrade is possible.
    case validate(version: String)
    case enable(version: String)
    case cancel
  }

  /// Takes a step of a downgrade. Returns the cluster's version. Throws `invalidDowngradeFormat` or `invalidDowngradeTarget`.
  /// A repeated `enable` is rejected, usually with `downgradeInProgress`, and a repeated `cancel` with `noDowngrade`.
  @discardableResult
  public func downgrade(_ step: DowngradeStep) async throws(ClientError) -> String {
    var request = Etcdserverpb.DowngradeRequest()
    switch step {
    case .validate(let version):
      request.action = .validate
      request.version = version
    case .enable(let version):
      request.action = .enable
      request.version = version
    case .cancel:
      request.action = .cancel
    }
    let sent = request
    return try await scope.call("Maintenance/Downgrade", .write) { attempt async throws(RPCError) in
      try await MaintenanceClient(attempt.client).downgrade(sent, options: attempt.options)
    }.version
  }
}
