import MartletProto
import MartletRPC

/// The settings that a Martlet cluster stores for all its members, such as `backup-url` and `quota-backend-bytes`.
///
/// The calls require the root role. They are idempotent, but a repeated change returns its own
/// value as the previous one. Besides the common errors of ``ClientError``, changes throw `invalidArgument` for an invalid
/// name or value, and `other` if a member's check fails.
public struct ClusterSettings: Sendable {
  var scope: CallScope

  /// A copy with another deadline for each call; see `ClientConfiguration.deadline`.
  public func withDeadline(_ deadline: Duration?) -> ClusterSettings {
    var copy = self
    copy.scope.deadline = deadline
    return copy
  }

  /// Where a member's value comes from.
  public enum Source: String, Hashable, Sendable {
    case `default`
    /// The cluster's setting.
    case setting
    /// The member's own flag, which takes precedence.
    case flag
  }

  /// The value that one member uses.
  public struct MemberValue: Hashable, Sendable {
    public var memberID: MemberID
    public var memberName: String
    public var value: String
    public var source: Source
    /// Whether the member's flag differs from the cluster's value.
    public var overridesSetting: Bool
    /// Why the member does not use the cluster's value.
    public var problem: String?

    init(_ wire: Martletpb.EffectiveSetting, of member: Martletpb.MemberSettings) {
      memberID = MemberID(rawValue: member.id)
      memberName = member.name
      value = wire.value
      source = wire.source == .flag ? .flag : wire.source == .setting ? .setting : .default
      overridesSetting = wire.overrides
      problem = wire.problem.isEmpty ? nil : wire.problem
    }
  }

  /// One setting, with the value of each member that has responded.
  public struct Setting: Hashable, Sendable {
    /// The name of the server's flag, without dashes.
    public var name: String
    /// The cluster's value; nil if it is not set.
    public var value: String?
    /// The user who changed it last; nil if there was none.
    public var author: String?
    /// When it was changed last, in milliseconds since 1970.
    public var changeTimeMilliseconds: Int64?
    public var members: [MemberValue]

    init(_ wire: Martletpb.Setting, _ all: [Martletpb.MemberSettings]) {
      name = wire.name
      value = wire.value.isEmpty ? nil : wire.value
      author = wire.author.isEmpty ? nil : wire.author
      changeTimeMilliseconds = wire.time > 0 ? wire.time : nil
      members = all.compactMap { member in
        member.values.first { $0.name == wire.name }.map { MemberValue($0, of: member) }
      }
    }
  }

  /// A member that has not responded.
  public struct MissingMember: Hashable, Sendable {
    public var id: MemberID
    public var name: String
    public var reason: String
  }

  /// All settings of a cluster.
  public struct List: Hashable, Sendable {
    public var header: ResponseHeader
    /// Every setting that exists, whether it is set or not.
    public var settings: [Setting]
    public var missingMembers: [MissingMember]
    /// Whether `backup-url` was inherited by a restore, a recovery or a promotion. It has no effect until it is set again.
    public var isBackupPaused: Bool

    init(_ wire: Martletpb.ListSettingsResponse) {
      header = ResponseHeader(wire.header)
      settings = wire.settings.map { Setting($0, wire.members) }
      missingMembers = wire.missing.map {
        MissingMember(id: MemberID(rawValue: $0.id), name: $0.name, reason: $0.reason)
      }
      isBackupPaused = wire.isBackupPaused
    }

    /// The setting with that name.
    public subscript(name: String) -> Setting? { settings.first { $0.name == name } }
  }

  /// All settings. It waits briefly until the members have acted on earlier changes.
  public func list() async throws(ClientError) -> List {
    let response = try await scope.call("Settings/ListSettings", .read) {
      attempt async throws(RPCError) in
      try await SettingsClient(attempt.client).listSettings(.init(), options: attempt.options)
    }
    return List(response)
  }

  /// Checks a value on every reachable member and stores it. Returns the previous value. The members act on it moments later.
  ///
  /// `value` has the syntax of the flag. `checksMembers`: false stores it even if a member cannot use it.
  @discardableResult
  public func set(
    _ name: String,
    to value: String,
    checksMembers: Bool = true
  ) async throws(ClientError) -> String? {
    let request = Martletpb.SetSettingRequest(name: name, value: value, skipsChecks: !checksMembers)
    let response = try await scope.call("Settings/SetSetting", .write) {
      attempt async throws(RPCError) in
      try await SettingsClient(attempt.client).setSetting(request, options: attempt.options)
    }
    return response.previousValue.isEmpty ? nil : response.previousValue
  }

  /// Returns the members to their defaults. Returns the previous value.
  @discardableResult
  public func unset(_ name: String) async throws(ClientError) -> String? {
    try await set(name, to: "")
  }
}

extension Client {
  /// The settings of a Martlet cluster.
  public var settings: ClusterSettings { ClusterSettings(scope: scope) }
}
