import MartletClient
package import MartletKeyTools
import MartletProto
import MartletRPC

/// Reads the state of a cluster, and asks it about the parts of a file that only it can judge. It changes nothing.
package struct ClusterReader: Sendable {
  /// Requests in flight share round trips and syncs. etcd rejects writes when 5,000 are waiting to be applied.
  static let callsInFlightMax: Int = 512
  /// A hash takes tens of milliseconds, and logins wait in the same queue.
  static let passwordsInFlightMax: Int = 8

  private let connection: Connection

  package init(_ connection: Connection) { self.connection = connection }

  /// Omits limits and settings if the file does, because their calls wait for members that do not respond.
  package func observe(for file: ClusterFile? = nil) async throws -> Observation {
    let limits: Bool = file == nil || file?.limits != nil
    let settings: Bool = file == nil || file?.settings != nil
    var observation = Observation()
    let roles: Etcdserverpb.AuthRoleListResponse =
      try await read("Auth/RoleList", Etcdserverpb.AuthRoleListRequest())
    for (name, role) in try await each(roles.roles, connection.role) {
      observation.add(
        role: name,
        role.perm.map { (KeySpan(key: $0.key, end: $0.rangeEnd), Access($0.permType)) }
      )
    }
    let users: Etcdserverpb.AuthUserListResponse =
      try await read("Auth/UserList", Etcdserverpb.AuthUserListRequest())
    for (name, user) in try await each(users.users, user) {
      observation.state.users[name] = Set(user.roles.map { Name($0) })
    }
    do throws(ClientError) {
      // A list of the limits of one key asks no other member.
      let request = Martletpb.ListLimitsRequest(keys: limits ? [] : [[0]])
      let list: Martletpb.ListLimitsResponse = try await read("Limits/ListLimits", request)
      for limit in limits ? list.limits.compactMap(\.limit) : [] {
        if let subject = LimitSubject(limit) { observation.state.limits[subject] = limit.values }
      }
    } catch {
      guard error.isUnimplemented else { throw error }
      observation.isMartlet = false
    }
    if settings, observation.isMartlet { observation.state.settings = try await storedSettings() }
    return observation
  }

  /// Omits those that were deleted after they were listed.
  private func each<Response: Sendable>(
    _ names: [String],
    _ get: @escaping @Sendable (String) async throws -> Response
  ) async throws -> [(Name, Response)] {
    let responses: [(Name, Response)?] =
      try await Concurrency.map(names, atOnce: Self.callsInFlightMax) { name in
        do {
          return (Name(name), try await get(name))
        } catch let error as ClientError where [.userNotFound, .roleNotFound].contains(error.code) {
          return nil
        }
      }
    return responses.compactMap { $0 }
  }

  private func user(_ name: String) async throws -> Etcdserverpb.AuthUserGetResponse {
    try await read("Auth/UserGet", Etcdserverpb.AuthUserGetRequest(name: name))
  }

  private func storedSettings() async throws -> [String: String] {
    let list: Martletpb.ListSettingsResponse =
      try await read("Settings/ListSettings", Martletpb.ListSettingsRequest())
    let stored = list.settings.filter { !$0.value.isEmpty && $0.flagOwner == 0 }
    return Dictionary(stored.map { ($0.name, $0.value) }) { $1 }
  }

  /// Returns the file with its settings as the cluster would store them. Throws `FileProblems` if the server lacks a section,
  /// or finds a setting invalid.
  package func checked(_ file: ClusterFile, for present: Observation) async throws -> ClusterFile {
    var problems = FileProblems()
    let settings = (file.settings ?? [:]).sortedByKey
    let lines: [Int] = settings.map(\.value.line) + (file.limits ?? [:]).values.map(\.line)
    if !present.isMartlet, let line = lines.min() {
      problems.add("this server has no limits and settings; they require Martlet", line: line)
      throw problems
    }
    guard !settings.isEmpty else { return file }
    let request = Martletpb.CheckSettingsRequest(
      settings: settings.map { .init(name: $0.key, value: $0.value.value) }
    )
    let response: Martletpb.CheckSettingsResponse
    do throws(ClientError) {
      response = try await read("Settings/CheckSettings", request)
    } catch {
      guard error.isUnimplemented else { throw error }
      problems.add(
        "settings in a file require members of Martlet 0.8.0",
        line: settings[0].value.line
      )
      throw problems
    }
    var checked: ClusterFile = file
    for ((name, given), result) in zip(settings, response.settings) {
      if !result.problem.isEmpty { problems.add(result.problem, line: given.line) }
      checked.settings?[name]?.value = result.value
    }
    try problems.throwIfAny()
    return checked
  }

  /// The user as whom the cluster knows this connection, given the name in its credentials. Nil if that is unknown, as behind
  /// a proxy that has a certificate of its own.
  package func caller(named name: Name, in present: Observation) async -> Name? {
    if present.state.users[name]?.contains(.root) == true { return name }
    let status: Etcdserverpb.AuthStatusResponse? =
      try? await read("Auth/AuthStatus", Etcdserverpb.AuthStatusRequest())
    return status?.enabled == false ? .root : nil
  }

  /// Compares the passwords of the users that exist.
  package func compare(
    _ passwords: [Name: String],
    in present: Observation
  ) async throws -> [Name: PasswordVerdict] {
    let existing = Array(passwords.filter { present.state.users[$0.key] != nil })
    let verdicts: [(Name, PasswordVerdict)] =
      try await Concurrency.map(existing, atOnce: Self.passwordsInFlightMax) {
        ($0.key, try await compare($0.value, of: $0.key.text))
      }
    return Dictionary(uniqueKeysWithValues: verdicts)
  }

  private func compare(_ password: String, of user: String) async throws -> PasswordVerdict {
    do throws(ClientError) {
      let request = Martletpb.CheckPasswordRequest(user: user, password: password)
      let result: Martletpb.CheckPasswordResponse = try await read(
        "Passwords/CheckPassword",
        request
      )
      return result.hasNoPassword ? .impossible : result.matches ? .same : .different
    } catch {
      guard error.isUnimplemented else { throw error }
    }
    // etcd tells only by a login.
    do throws(ClientError) {
      let request = Etcdserverpb.AuthenticateRequest(name: user, password: password)
      let _: Etcdserverpb.AuthenticateResponse = try await read("Auth/Authenticate", request)
      return .same
    } catch {
      if error.kind == .loginWithoutPassword { return .impossible }
      if error.code == .authNotEnabled { return .unknown }
      guard error.code == .authenticationFailed else { throw error }
      return .different
    }
  }

  private func read<Response: Message>(
    _ method: StaticString,
    _ request: some Message
  ) async throws(ClientError) -> Response {
    try await connection.call(method, request, isRead: true)
  }
}
