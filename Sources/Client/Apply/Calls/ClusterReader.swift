import MartletBase
import MartletClient
package import MartletKeyTools
import MartletProto
import MartletRPC

/// Reads the state of a cluster, and asks it about the parts of a file that only it can judge. It changes nothing.
package struct ClusterReader: Sendable {
  /// Adds the result of some calls to an observation.
  private typealias Part = @Sendable (inout Observation) -> Void

  /// Requests in flight share round trips and syncs. etcd rejects writes when 5,000 are waiting to be applied.
  static let callsInFlightMax: Int = 512
  /// A hash takes tens of milliseconds, and logins wait in the same queue.
  static let passwordsInFlightMax: Int = 8

  private let connection: Connection

  package init(_ connection: Connection) { self.connection = connection }

  /// Omits limits and settings if the file does, because their calls wait for members that do not respond.
  package func observe(for file: ClusterFile? = nil) async throws -> Observation {
    try await withThrowingTaskGroup(of: Part.self) { group in
      group.addTask { try await roles() }
      group.addTask { try await users() }
      group.addTask { try await limits(areWanted: file == nil || file?.limits != nil) }
      if file == nil || file?.settings != nil { group.addTask { try await settings() } }
      var observation = Observation()
      for try await part in group { part(&observation) }
      return observation
    }
  }

  private func roles() async throws -> Part {
    let list: Etcdserverpb.AuthRoleListResponse =
      try await read("Auth/RoleList", Etcdserverpb.AuthRoleListRequest())
    let roles = try await each(list.roles) { try await $1.role($0) }
    return { observation in
      for (name, role) in roles {
        observation.add(
          role: name,
          role.perm.map { (KeySpan(key: $0.key, end: $0.rangeEnd), Access($0.permType)) }
        )
      }
    }
  }

  private func users() async throws -> Part {
    let list: Etcdserverpb.AuthUserListResponse =
      try await read("Auth/UserList", Etcdserverpb.AuthUserListRequest())
    let users: [(Name, Etcdserverpb.AuthUserGetResponse)] = try await each(list.users) {
      try await $1.call("Auth/UserGet", Etcdserverpb.AuthUserGetRequest(name: $0), isRead: true)
    }
    return { observation in
      for (name, user) in users { observation.state.users[name] = Set(user.roles.map { Name($0) }) }
    }
  }

  /// Also finds out whether the server is Martlet. A list of the limits of one key does that without asking other members.
  private func limits(areWanted: Bool) async throws -> Part {
    let request = Martletpb.ListLimitsRequest(keys: areWanted ? [] : [[0]])
    let list: Martletpb.ListLimitsResponse? = try await readIfServed("Limits/ListLimits", request)
    return { observation in
      observation.isMartlet = list != nil
      guard areWanted, let list else { return }
      for limit in list.limits.compactMap(\.limit) {
        if let subject = LimitSubject(limit) { observation.state.limits[subject] = limit.values }
      }
    }
  }

  private func settings() async throws -> Part {
    let list: Martletpb.ListSettingsResponse? =
      try await readIfServed("Settings/ListSettings", Martletpb.ListSettingsRequest())
    return { observation in
      for setting in list?.settings ?? [] where !setting.value.isEmpty && setting.flagOwner == 0 {
        observation.state.settings[setting.name] = setting.value
      }
    }
  }

  /// Omits those that were deleted after they were listed.
  private func each<Response: Sendable>(
    _ names: [String],
    _ get: @escaping @Sendable (String, Connection) async throws -> Response
  ) async throws -> [(Name, Response)] {
    let responses: [(Name, Response)?] =
      try await Concurrency.map(names, atOnce: Self.callsInFlightMax) { name in
        do {
          return (Name(name), try await get(name, connection.withoutWaitingForRate))
        } catch let error as ClientError where [.userNotFound, .roleNotFound].contains(error.code) {
          return nil
        }
      }
    return responses.compactMap { $0 }
  }

  /// Returns the file with its settings as the cluster would store them. Throws `FileProblems` if the server lacks a section
  /// or a kind of limit, or finds a setting invalid.
  package func checked(_ file: ClusterFile, for present: Observation) async throws -> ClusterFile {
    var problems = FileProblems()
    let settings = (file.settings ?? [:]).sortedByKey
    let lines: [Int] = settings.map(\.value.line) + (file.limits ?? [:]).values.map(\.line)
    if !present.isMartlet, let line = lines.min() {
      problems.add("this server has no limits and settings; they require Martlet", line: line)
      throw problems
    }
    if let line = try await lineOfUnsupportedLimit(in: file, present) {
      problems.add(
        "limits of roles, read-rate, write-rate and leases require feature level 9; finish the upgrade to Martlet 0.8.0",
        line: line
      )
      throw problems
    }
    guard !settings.isEmpty else { return file }
    let request = Martletpb.CheckSettingsRequest(
      settings: settings.map { .init(name: $0.key, value: $0.value.value) }
    )
    let response: Martletpb.CheckSettingsResponse? =
      try await readIfServed("Settings/CheckSettings", request)
    guard let response else {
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

  /// The first line with a limit that the cluster's feature level lacks.
  private func lineOfUnsupportedLimit(
    in file: ClusterFile,
    _ present: Observation
  ) async throws -> Int? {
    let lines: [Int] = (file.limits ?? [:]).compactMap { subject, limit in
      subject.needsLevel9(for: limit.value) ? limit.line : nil
    }
    // An existing limit proves the level without a report, which waits for members that do not respond.
    let isProven: Bool = present.state.limits.contains { $0.key.needsLevel9(for: $0.value) }
    guard !lines.isEmpty, !isProven, try await connection.lacksLevel9() else { return nil }
    return lines.min()
  }

  /// The number of valid certificates of each user whom the plan deletes. Only a managed cluster has any.
  package func validCertificates(deletedBy plan: Plan) async throws -> [Name: Int] {
    var deleted: Set<Name> = []
    for case .deleteUser(let user) in plan.steps { deleted.insert(user) }
    guard !deleted.isEmpty else { return [:] }
    let list: Martletpb.ListCertificatesResponse
    do throws(ClientError) {
      list = try await read("Credentials/ListCertificates", Martletpb.ListCertificatesRequest())
    } catch {
      guard error.outcome == .refused else { throw error }
      return [:]
    }
    let now: Int64 = SystemTime.wallNanoseconds / 1_000_000_000
    let users: [Name] = list.certificates.filter { $0.revoked == 0 && $0.expires >= now }
      .map { Name($0.user) }.filter(deleted.contains)
    return Dictionary(users.map { ($0, 1) }, uniquingKeysWith: +)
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
    let check = Martletpb.CheckPasswordRequest(user: user, password: password)
    let result: Martletpb.CheckPasswordResponse? =
      try await readIfServed("Passwords/CheckPassword", check)
    if let result {
      return result.hasNoPassword ? .impossible : result.matches ? .same : .different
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

  /// Nil if the server lacks the method.
  private func readIfServed<Response: Message>(
    _ method: StaticString,
    _ request: some Message
  ) async throws(ClientError) -> Response? {
    do throws(ClientError) {
      return try await read(method, request) as Response
    } catch {
      guard error.isUnimplemented else { throw error }
      return nil
    }
  }

  private func read<Response: Message>(
    _ method: StaticString,
    _ request: some Message
  ) async throws(ClientError) -> Response {
    try await connection.call(method, request, isRead: true)
  }
}
