import MartletClient
import MartletCredentials
import MartletDiscovery
import MartletFlags
import MartletKeyTools
import MartletProto

extension Invocation {
  /// Runs `body` with a client for `endpoints`, or for those in the flags when that is nil, and closes
  /// the client afterwards.
  func withConnection<Value>(
    to endpoints: [String]? = nil,
    _ body: (Connection) async throws -> Value
  ) async throws -> Value {
    let connection = try await connect(to: endpoints)
    do {
      let value = try await body(connection)
      await connection.client.close()
      return value
    } catch {
      await connection.client.close()
      throw error
    }
  }

  /// Makes a single call on a connection of its own.
  @discardableResult
  func call<Request, Response>(
    _ method: Etcdserverpb.Method<Request, Response>,
    _ request: Request = Request()
  ) async throws -> Response {
    try await withConnection { try await $0.call(method, request) }
  }

  /// Makes a client with the settings of the global flags. Throws `Failure` when they are invalid.
  func connect(to given: [String]? = nil) async throws -> Connection {
    try checkConfigFile()
    var settings = ConnectionSettings()
    settings.endpoints = if let given { given } else { try await endpoints() }
    settings.authoritiesFile = flags["cacert"]
    settings.certificateFile = flags["cert"]
    settings.keyFile = flags["key"]
    settings.acceptsOtherServers = flags.isSet(ConfigFile.scopedEntry)
    if flags.isSet(ConfigFile.endpointsEntry) { settings.configFile = flags[ConfigFile.pathEntry] }
    if flags.isSet(ConfigFile.pathEntry) { settings.inlineFile = flags[ConfigFile.pathEntry] }
    if !flags.bool("insecure-discovery") { settings.serverName = flags["discovery-srv"] }
    settings.skipsVerification = flags.bool("insecure-skip-tls-verify")
    settings.mayBePlain = flags.bool("insecure-transport")
    let token: String = flags["auth-jwt-token"]
    settings.credentials =
      token.isEmpty
      ? try Self.credentials(user: flags["user"], password: flags["password"]) : .init(token: token)
    settings.responseBytesMax = Int(flags.integer("max-recv-bytes"))
    settings.requestBytesMax = Int(flags.integer("max-request-bytes"))
    settings.connectTimeout = flags.duration("dial-timeout")
    settings.keepaliveInterval = max(flags.duration("keepalive-time"), .seconds(10))
    settings.keepaliveTimeout = flags.duration("keepalive-timeout")
    settings.deadline = timeout
    settings.isDebugging = flags.bool("debug")
    return Connection(client: try settings.client(), timeout: timeout, standbyReads: standbyReads)
  }

  /// The commands that do not write to their endpoints, and have no `--consistency`. The console's changes use a
  /// connection that does not read standbys.
  private static let standbyReaders: Set<String> = [
    "console", "diff", "endpoint hashkv", "export", "history", "ls", "make-mirror", "search",
    "usage", "watch",
  ]

  private var standbyReads: StandbyReads? {
    let isDryRun = command.flags.contains { $0.name == "dry-run" } && flags.bool("dry-run")
    guard isDryRun || Self.standbyReaders.contains(command.name) else { return nil }
    return StandbyReads { endpoint in
      Streams.warn("Warning: \(endpoint ?? "the endpoint") is a standby, so the data may be stale.")
    }
  }

  /// The endpoints of `--endpoints`, or those in the SRV records of the domain in `--discovery-srv`.
  func endpoints() async throws -> [String] {
    try checkConfigFile()
    let domain = flags["discovery-srv"]
    guard !domain.isEmpty else {
      let endpoints = flags.list("endpoints").map { $0.filter { !$0.isWhitespace } }
      guard endpoints.contains(where: { !$0.isEmpty }) else {
        throw Failure(.badConnection, "etcdclient: no available endpoints")
      }
      // Commands print their endpoints, so credentials must not get that far.
      guard endpoints.allSatisfy({ $0.lowercased().hasPrefix("unix") || !$0.contains("@") }) else {
        throw Failure.badArguments("an endpoint must not contain a user or a password; use --user")
      }
      return endpoints.filter { !$0.isEmpty }
    }
    let found: [ClientServices.Endpoint]
    do {
      found = try await ClientServices.endpoints(
        of: domain,
        serviceName: flags["discovery-srv-name"]
      )
    } catch let nothing as ClientServices.NothingFound {
      throw Failure(.error, nothing.description)
    }
    let requiresTLS: Bool =
      !flags.bool("insecure-discovery") || !flags.bool("insecure-transport")
      || !flags["cacert"].isEmpty || !flags["cert"].isEmpty
      || (flags.bool("insecure-skip-tls-verify") && found.contains(where: \.isSecure))
    guard requiresTLS else { return found.map(\.url) }
    for endpoint in found where !endpoint.isSecure {
      Streams.warn("ignoring discovered insecure endpoint \(GoText.quoted(endpoint.url))")
    }
    let secure = found.filter(\.isSecure).map(\.url)
    guard !secure.isEmpty else {
      throw Failure(.error, "no secure endpoint found in the SRV records of \(domain)")
    }
    return secure
  }

  /// The endpoints for a command that addresses one member. A configuration file lists a whole cluster, so one of
  /// its endpoints is chosen: the first to confirm a quorum, or else one that responds.
  func endpointsForOneMember() async throws -> [String] {
    let all = try await endpoints()
    guard all.count > 1, flags.isSet(ConfigFile.endpointsEntry) else { return all }
    return try await withConnection { connection in
      if let current = await Self.first(
        of: all,
        passing: { try await connection.confirmQuorum(at: $0) }
      ) {
        return [current]
      }
      let running = await Self.first(of: all) { try await connection.call(API.status, at: $0) }
      return [running ?? all[0]]
    }
  }

  /// Probes all endpoints concurrently, and returns the first whose probe succeeds.
  private static func first(
    of endpoints: [String],
    passing probe: @escaping @Sendable (String) async throws -> Void
  ) async -> String? {
    await withTaskGroup(of: String?.self) { group in
      for endpoint in endpoints {
        group.addTask { (try? await probe(endpoint)) == nil ? nil : endpoint }
      }
      defer { group.cancelAll() }
      for await case let endpoint? in group { return endpoint }
      return nil
    }
  }

  private func checkConfigFile() throws {
    guard flags.isSet(ConfigFile.failureEntry) else { return }
    throw Failure.badArguments(flags[ConfigFile.failureEntry])
  }

  static func credentials(
    user: String,
    password: String,
    prompt: String = "Password: "
  ) throws -> ClientConfiguration.Credentials? {
    guard !user.isEmpty else { return nil }
    if let login = GlobalFlags.login(user: user, password: password) {
      return .init(username: login.name, password: login.password)
    }
    return .init(username: user, password: try PasswordPrompt.once(prompt))
  }

  /// The endpoints in the flags. With `--cluster`, the client URLs of all members instead; with TLS, the encrypted ones.
  func selectedEndpoints() async throws -> [String] {
    guard flags.bool("cluster") else { return try await endpoints() }
    return try await withConnection { connection in
      var urls: [String] = []
      for member in try await connection.call(API.memberList, .init(linearizable: true)).members {
        let usable: [String] = connection.client.usable(advertised: member.clientURLs)
        // Omitting the member would let a check of the whole cluster pass.
        guard !usable.isEmpty || member.clientURLs.isEmpty else {
          throw Failure(
            .error,
            "this command uses TLS, but member \(GoText.quoted(member.name)) advertises only "
              + "unencrypted URLs. Name the members in --endpoints, with --cluster=false"
          )
        }
        for url in usable where !urls.contains(url) { urls.append(url) }
      }
      return urls
    }
  }
}
