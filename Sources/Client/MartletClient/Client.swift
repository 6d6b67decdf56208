import MartletProto
import MartletRPC

/// A client of a Martlet or etcd cluster.
///
///     let client = try Client(endpoints: ["http://127.0.0.1:2379"])
///     try await client.put("greeting", "hello")
///     let greeting = try await client.get("greeting")?.text
///     await client.close()
///
/// Safe to use from any number of tasks; one is enough for a program. It connects when it is first
/// used. Calls go to the endpoints in turn, and to others when one fails; a call that changes
/// something is only ever repeated when it is certain that it had no effect, and a `ClientError`
/// reports the outcome. Cancelling a task cancels its calls.
///
/// Releasing the client closes it. Any value from it that you still use (`kv`, watches) keeps it
/// open.
public final class Client: Sendable {
  let caller: CallExecutor
  private let backgroundTasks: [Task<Void, Never>]

  /// Makes a client; nothing is sent yet. Throws `ClientError` with code `invalidArgument` for an
  /// endpoint or a TLS file that cannot be used.
  public init(_ configuration: ClientConfiguration) throws(ClientError) {
    if configuration.tls?.renewsCertificate == true { _ = try RenewedFiles(configuration.tls) }
    let caller = try CallExecutor(configuration)
    var tasks: [Task<Void, Never>] = []
    if let interval = configuration.memberSyncInterval {
      tasks.append(Task { await MemberSync(caller: caller).run(every: interval) })
    }
    if let follower = CertificateFollower(caller) {
      tasks.append(Background.task { await follower.run() })
    }
    if configuration.tls?.renewsCertificate == true {
      tasks.append(Background.task { await RenewalTimer(caller: caller).run() })
    }
    self.caller = caller
    backgroundTasks = tasks
  }

  /// Makes a client with the defaults of `ClientConfiguration`.
  public convenience init(endpoints: [String]) throws(ClientError) {
    try self.init(ClientConfiguration(endpoints: endpoints))
  }

  deinit {
    for task in backgroundTasks { task.cancel() }
    caller.pauses.end()
    let endpoints = caller.endpoints
    guard !endpoints.isClosed else { return }
    Task { await endpoints.close() }
  }

  /// Ends all calls, watches and lease renewals with code `closed`, and closes all connections.
  /// Returns when all resources are released. Leases that are held are not revoked: they expire,
  /// and their closures are cancelled. Safe to repeat.
  public func close() async {
    for task in backgroundTasks { task.cancel() }
    await caller.endpoints.close()
    caller.pauses.end()
    for task in backgroundTasks { await task.value }
  }

  var scope: CallScope {
    CallScope(
      caller: caller,
      client: self,
      deadline: caller.configuration.deadline,
      prefix: caller.configuration.prefix
    )
  }

  /// Keys and values, and transactions on them. `KeyValueStore` offers the most common calls on the
  /// client itself.
  public var kv: KV { KV(scope: scope) }
  /// Members.
  public var cluster: Cluster { Cluster(scope: scope) }
  /// Operations for administrators: status, alarms and snapshots.
  public var maintenance: Maintenance { Maintenance(scope: scope) }
  /// Users, roles and permissions.
  public var auth: Auth { Auth(scope: scope) }
  /// The client certificates, join tokens and certificate authorities of a managed Martlet cluster.
  public var credentials: ClusterCredentials { ClusterCredentials(scope: scope) }

  // MARK: Endpoints

  /// The current endpoints.
  public var endpoints: [String] { caller.endpoints.names }

  /// Replaces the endpoints. Calls in flight to removed endpoints finish normally. Throws
  /// `invalidArgument`, and then changes nothing.
  public func setEndpoints(_ endpoints: [String]) throws(ClientError) {
    try caller.endpoints.configure(endpoints)
  }

  /// Replaces the endpoints with the voters' client URLs. The configured endpoints stay while a voter cannot be
  /// reached at its URLs, as behind a gateway or a tunnel. A client that uses TLS omits unencrypted URLs.
  /// It only reads, so it is safe to repeat; see ``ClientError``.
  public func syncMembers() async throws(ClientError) {
    try await MemberSync(caller: caller).sync()
  }
}
